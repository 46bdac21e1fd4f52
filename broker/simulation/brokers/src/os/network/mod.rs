//! TCP between simulated hosts, with the behavior of Linux's non-blocking sockets.
//!
//! A connection is a pair of sockets. Each socket has a queue of the segments that it has sent and
//! that have not arrived yet. As with real TCP, a fault delays those segments or breaks the
//! connection, but never drops or reorders bytes within it.
//!
//! - This file has the state, and the faults that a run can inject.
//! - `calls.rs` has the system calls.
//! - `delivery.rs` moves segments as the time passes.

mod calls;
mod delivery;

use super::poller::Poller;
use super::{Host, ProcessId, Timing};
use rand::rngs::StdRng;
use rand::seq::IteratorRandom as _;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddrV4;
use std::time::Duration;

/// A file descriptor. Simulated ones are never reused.
pub(super) type Fd = i32;

/// Lower numbers are left to real files.
pub(super) const FIRST_SIMULATED_FD: Fd = 1 << 24;

/// The number of an error in `errno`.
pub(super) type Errno = i32;

/// What goes wrong with the packets from one host to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkFault {
    /// No packet arrives.
    Cut,
    /// Packets arrive later.
    Slow(Duration),
    /// New connections are refused, as by a firewall. Open connections work.
    RefusesConnections,
    /// New connections get no response, as with a full table in a NAT. Open connections work.
    DropsConnections,
}

enum SocketState {
    New,
    /// The connections that have not been accepted yet.
    Listening(VecDeque<Fd>),
    Connecting,
    Connected {
        peer: Fd,
    },
    /// The connection has failed. The error is reported once.
    Broken(Option<Errno>),
}

enum Payload {
    Syn,
    Data(Vec<u8>),
    Fin,
    Reset,
}

struct Segment {
    payload: Payload,
    arrives_at: Duration,
}

struct Socket {
    /// `None` once the process has closed the socket, which still sends its remaining segments.
    owner: Option<ProcessId>,
    local: SocketAddrV4,
    remote: Option<SocketAddrV4>,
    state: SocketState,

    received: VecDeque<u8>,
    has_received_fin: bool,

    in_transit: VecDeque<Segment>,
    in_transit_bytes: usize,
    has_sent_fin: bool,
    /// Whether the last write found the buffer full.
    is_write_blocked: bool,

    /// Since when a segment or its acknowledgement has been getting lost.
    failing_since: Option<Duration>,
    /// `TCP_USER_TIMEOUT`
    user_timeout: Option<Duration>,
    /// No segment arrives before this time.
    stalled_until: Duration,
    is_scheduled: bool,
}

impl Socket {
    fn new(owner: Option<ProcessId>, local: SocketAddrV4) -> Socket {
        Socket {
            owner,
            local,
            remote: None,
            state: SocketState::New,
            received: VecDeque::new(),
            has_received_fin: false,
            in_transit: VecDeque::new(),
            in_transit_bytes: 0,
            has_sent_fin: false,
            is_write_blocked: false,
            failing_since: None,
            user_timeout: None,
            stalled_until: Duration::ZERO,
            is_scheduled: false,
        }
    }

    fn peer(&self) -> Option<Fd> {
        match self.state {
            SocketState::Connected { peer } => Some(peer),
            _ => None,
        }
    }

    /// Returns the local and the remote host of a connection.
    fn hosts(&self) -> Option<(Host, Host)> {
        Some((*self.local.ip(), *self.remote?.ip()))
    }
}

pub(super) struct Network {
    pub poller: Poller,
    now: Duration,
    sockets: BTreeMap<Fd, Socket>,
    listeners: BTreeMap<SocketAddrV4, Fd>,
    next_fd: Fd,
    /// When each socket next tries to deliver its segments.
    schedule: BTreeSet<(Duration, Fd)>,
    link_faults: BTreeMap<(Host, Host), LinkFault>,
    hosts_without_power: BTreeSet<Host>,
    timing: Timing,
    rng: StdRng,
}

impl Network {
    pub fn new(rng: StdRng, timing: Timing) -> Network {
        Network {
            poller: Poller::default(),
            now: Duration::ZERO,
            sockets: BTreeMap::new(),
            listeners: BTreeMap::new(),
            next_fd: FIRST_SIMULATED_FD,
            schedule: BTreeSet::new(),
            link_faults: BTreeMap::new(),
            hosts_without_power: BTreeSet::new(),
            timing,
            rng,
        }
    }

    pub fn set_time(&mut self, now: Duration) {
        self.now = now;
    }

    pub fn new_fd(&mut self) -> Fd {
        self.next_fd += 1;
        self.next_fd
    }

    fn socket(&mut self, fd: Fd) -> &mut Socket {
        let socket = self.sockets.get_mut(&fd);
        socket.expect("the descriptor is an open socket")
    }

    fn find_sockets(&self, matches: impl Fn(&Socket) -> bool) -> Vec<Fd> {
        let found = self.sockets.iter().filter(|(_, socket)| matches(socket));
        found.map(|(fd, _)| *fd).collect()
    }

    pub fn set_link_fault(&mut self, from: Host, to: Host, fault: Option<LinkFault>) {
        match fault {
            Some(fault) => self.link_faults.insert((from, to), fault),
            None => self.link_faults.remove(&(from, to)),
        };
    }

    pub fn close_sockets_of(&mut self, process: ProcessId) {
        for fd in self.find_sockets(|socket| socket.owner == Some(process)) {
            self.close(fd);
        }
    }

    /// Forgets the host's sockets without telling their peers.
    pub fn power_off(&mut self, host: Host) {
        self.hosts_without_power.insert(host);
        self.sockets.retain(|_, socket| *socket.local.ip() != host);
        self.listeners.retain(|address, _| *address.ip() != host);
    }

    pub fn power_on(&mut self, host: Host) {
        self.hosts_without_power.remove(&host);
    }

    pub fn reset_one_connection(&mut self, from: Host, to: Host) {
        let dialed = self.find_sockets(|socket| {
            let is_accepted = self.listeners.contains_key(&socket.local);
            let is_open = socket.owner.is_some() && socket.peer().is_some();
            socket.hosts() == Some((from, to)) && is_open && !is_accepted
        });

        if let Some(fd) = dialed.into_iter().choose(&mut self.rng)
            && let Some(peer) = self.socket(fd).peer()
        {
            self.break_connection(fd, libc::ECONNRESET);
            self.break_connection(peer, libc::ECONNRESET);
        }
    }

    pub fn stall_one_connection(&mut self, host: Host, duration: Duration) {
        let involves_host = |(local, remote)| local == host || remote == host;
        let sockets = self.find_sockets(|socket| socket.hosts().is_some_and(involves_host));
        if let Some(fd) = sockets.into_iter().choose(&mut self.rng) {
            self.socket(fd).stalled_until = self.now + duration;
        }
    }
}
