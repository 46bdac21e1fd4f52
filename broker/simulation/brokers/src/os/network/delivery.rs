//! Moves segments to their receivers, and retransmits them while a link is cut.

use super::{Errno, Fd, LinkFault, Network, Payload, Segment, Socket, SocketState};
use crate::os::Host;
use rand::RngExt as _;
use std::time::Duration;

const MIN_LATENCY: Duration = Duration::from_micros(20);

/// The interval between retransmissions doubles from Linux's minimum. Linux's maximum of two
/// minutes would only make the runs longer.
const MIN_RETRANSMISSION_TIMEOUT: Duration = Duration::from_millis(200);
const MAX_RETRANSMISSION_TIMEOUT: Duration = Duration::from_secs(2);

/// How long Linux retransmits for a socket without `TCP_USER_TIMEOUT`.
const DEFAULT_USER_TIMEOUT: Duration = Duration::from_secs(15 * 60);

/// The result of one attempt to deliver the segments of a socket that are due.
enum Attempt {
    Acknowledged,
    /// A segment or its acknowledgement was lost.
    Lost,
    Failed(Errno),
}

impl Network {
    pub fn next_deadline(&self) -> Option<Duration> {
        self.schedule.first().map(|(time, _)| *time)
    }

    pub fn advance_to(&mut self, now: Duration) {
        self.now = now;
        while let Some(&(time, fd)) = self.schedule.first()
            && time <= now
        {
            self.schedule.pop_first();
            if let Some(socket) = self.sockets.get_mut(&fd) {
                socket.is_scheduled = false;
                self.transmit(fd);
            }
        }
    }

    pub(super) fn enqueue(&mut self, fd: Fd, payload: Payload) {
        let hosts = self.socket(fd).hosts().expect("the socket has a peer");
        let mut latency = MIN_LATENCY + self.timing.max_latency.mul_f64(self.rng.random());
        if let Some(LinkFault::Slow(delay)) = self.link_faults.get(&hosts) {
            latency += *delay;
        }

        let socket = self.sockets.get_mut(&fd).expect("the socket exists");
        let arrives_at = socket.stalled_until.max(self.now + latency);
        socket.in_transit.push_back(Segment {
            payload,
            arrives_at,
        });
        self.schedule_once(fd, arrives_at);
    }

    fn schedule_once(&mut self, fd: Fd, time: Duration) {
        if !self.socket(fd).is_scheduled {
            self.socket(fd).is_scheduled = true;
            self.schedule.insert((time, fd));
        }
    }

    fn transmit(&mut self, fd: Fd) {
        let attempt = match self.socket(fd).state {
            SocketState::Connecting => self.try_to_connect(fd),
            SocketState::Connected { peer } => self.try_to_deliver(fd, peer),
            _ => return,
        };

        match attempt {
            Attempt::Acknowledged => {
                let socket = self.socket(fd);
                socket.failing_since = None;
                match socket.in_transit.front().map(|next| next.arrives_at) {
                    Some(arrives_at) => self.schedule_once(fd, arrives_at),
                    None if socket.owner.is_none() => drop(self.sockets.remove(&fd)),
                    None => {}
                }
            }
            Attempt::Lost => self.retransmit_or_time_out(fd),
            Attempt::Failed(error) => self.break_connection(fd, error),
        }
    }

    fn retransmit_or_time_out(&mut self, fd: Fd) {
        let now = self.now;
        let socket = self.socket(fd);
        let failing_since = *socket.failing_since.get_or_insert(now);
        let deadline = failing_since + socket.user_timeout.unwrap_or(DEFAULT_USER_TIMEOUT);
        if now >= deadline {
            return self.break_connection(fd, libc::ETIMEDOUT);
        }

        let interval = now - failing_since;
        let interval = interval.clamp(MIN_RETRANSMISSION_TIMEOUT, MAX_RETRANSMISSION_TIMEOUT);
        self.schedule_once(fd, deadline.min(now + interval));
    }

    /// Performs the whole handshake in one step.
    fn try_to_connect(&mut self, fd: Fd) -> Attempt {
        let client = self.socket(fd).local;
        let server = self.socket(fd).remote.expect("the socket has a peer");
        let (from, to) = (*client.ip(), *server.ip());

        let fault = self.link_faults.get(&(from, to)).copied();
        let is_dropped = fault == Some(LinkFault::DropsConnections);
        if is_dropped || !self.can_reach(from, to) || !self.can_reach(to, from) {
            return Attempt::Lost;
        }
        let listener = match self.listeners.get(&server) {
            Some(listener) if fault != Some(LinkFault::RefusesConnections) => *listener,
            _ => return Attempt::Failed(libc::ECONNREFUSED),
        };

        // The server's socket waits in the backlog until its process accepts it.
        let accepted_fd = self.new_fd();
        let mut accepted = Socket::new(self.socket(listener).owner, server);
        accepted.remote = Some(client);
        accepted.state = SocketState::Connected { peer: fd };
        self.sockets.insert(accepted_fd, accepted);
        if let SocketState::Listening(backlog) = &mut self.socket(listener).state {
            backlog.push_back(accepted_fd);
        }
        self.poller.notify(listener);

        let socket = self.socket(fd);
        socket.state = SocketState::Connected { peer: accepted_fd };
        socket.in_transit.clear();
        self.poller.notify(fd);
        Attempt::Acknowledged
    }

    fn try_to_deliver(&mut self, fd: Fd, peer: Fd) -> Attempt {
        let (from, to) = self.socket(fd).hosts().expect("the socket has a peer");
        if !self.can_reach(from, to) {
            return Attempt::Lost;
        }

        // A host responds with a reset to the segments of a connection that it does not know.
        let receiver = self.sockets.get(&peer);
        let is_open = receiver.is_some_and(|socket| socket.peer().is_some());
        if is_open {
            self.deliver_due_segments(fd, peer);
        }

        if !self.can_reach(to, from) {
            Attempt::Lost
        } else if is_open {
            Attempt::Acknowledged
        } else {
            Attempt::Failed(libc::ECONNRESET)
        }
    }

    fn deliver_due_segments(&mut self, fd: Fd, peer: Fd) {
        let now = self.now;
        let is_due = |segment: &mut Segment| segment.arrives_at <= now;

        while let Some(segment) = self.socket(fd).in_transit.pop_front_if(is_due) {
            match segment.payload {
                Payload::Data(bytes) => {
                    self.socket(fd).in_transit_bytes -= bytes.len();
                    self.socket(peer).received.extend(&bytes);
                }
                Payload::Fin => self.socket(peer).has_received_fin = true,
                Payload::Reset => return self.break_connection(peer, libc::ECONNRESET),
                Payload::Syn => unreachable!("the handshake has removed its segment"),
            }
            self.poller.notify(peer);
        }
    }

    pub(super) fn break_connection(&mut self, fd: Fd, error: Errno) {
        let Some(socket) = self.sockets.get_mut(&fd) else {
            return;
        };
        if socket.owner.is_none() {
            self.sockets.remove(&fd);
            return;
        }

        socket.state = SocketState::Broken(Some(error));
        socket.in_transit.clear();
        self.poller.notify(fd);
    }

    fn can_reach(&self, from: Host, to: Host) -> bool {
        let is_cut = self.link_faults.get(&(from, to)) == Some(&LinkFault::Cut);
        !is_cut && !self.hosts_without_power.contains(&to)
    }
}
