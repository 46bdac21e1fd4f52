//! The system calls on sockets.

use super::{Errno, Fd, Network, Payload, Socket, SocketState};
use crate::os::{Host, ProcessId};
use rand::RngExt as _;
use std::collections::VecDeque;
use std::io::Read as _;
use std::net::SocketAddrV4;
use std::time::Duration;

const FIRST_EPHEMERAL_PORT: u16 = 32_768;

/// The share of writes that arrive in two parts.
const SPLIT_RATE: f64 = 0.05;

impl Network {
    pub fn open_socket(&mut self, process: ProcessId, host: Host) -> Fd {
        let fd = self.new_fd();
        let port = FIRST_EPHEMERAL_PORT | fd as u16;
        let socket = Socket::new(Some(process), SocketAddrV4::new(host, port));
        self.sockets.insert(fd, socket);
        fd
    }

    pub fn bind(&mut self, fd: Fd, port: u16) {
        if port != 0 {
            self.socket(fd).local.set_port(port);
        }
    }

    pub fn listen(&mut self, fd: Fd) -> Result<(), Errno> {
        let address = self.socket(fd).local;
        if self.listeners.contains_key(&address) {
            return Err(libc::EADDRINUSE);
        }

        self.listeners.insert(address, fd);
        self.socket(fd).state = SocketState::Listening(VecDeque::new());
        Ok(())
    }

    pub fn accept(&mut self, fd: Fd) -> Result<Fd, Errno> {
        match &mut self.socket(fd).state {
            SocketState::Listening(backlog) => backlog.pop_front().ok_or(libc::EAGAIN),
            _ => Err(libc::EINVAL),
        }
    }

    /// Begins to connect. The socket gets writable when that has succeeded or failed.
    pub fn connect(&mut self, fd: Fd, remote: SocketAddrV4) {
        let socket = self.socket(fd);
        socket.remote = Some(remote);
        socket.state = SocketState::Connecting;
        self.enqueue(fd, Payload::Syn);
    }

    pub fn local_address(&mut self, fd: Fd) -> SocketAddrV4 {
        self.socket(fd).local
    }

    pub fn remote_address(&mut self, fd: Fd) -> Option<SocketAddrV4> {
        self.socket(fd).remote
    }

    pub fn set_user_timeout(&mut self, fd: Fd, timeout: Duration) {
        self.socket(fd).user_timeout = Some(timeout);
    }

    pub fn take_error(&mut self, fd: Fd) -> Option<Errno> {
        match &mut self.socket(fd).state {
            SocketState::Broken(error) => error.take(),
            _ => None,
        }
    }

    /// Sends as many of the bytes as the buffer takes, and returns their number.
    pub fn send(&mut self, fd: Fd, bytes: &[u8]) -> Result<usize, Errno> {
        let socket = self.socket(fd);
        if socket.peer().is_none() || socket.has_sent_fin {
            return Err(self.take_error(fd).unwrap_or(libc::EPIPE));
        }

        let len = bytes.len().min(self.free_buffer_bytes(fd));
        self.socket(fd).is_write_blocked = len < bytes.len();
        if len == 0 && !bytes.is_empty() {
            return Err(libc::EAGAIN);
        }

        let first_len = if self.rng.random_bool(SPLIT_RATE) {
            self.rng.random_range(..=len)
        } else {
            len
        };
        for part in [&bytes[..first_len], &bytes[first_len..len]] {
            if !part.is_empty() {
                self.socket(fd).in_transit_bytes += part.len();
                self.enqueue(fd, Payload::Data(part.to_vec()));
            }
        }
        Ok(len)
    }

    fn free_buffer_bytes(&self, fd: Fd) -> usize {
        let socket = &self.sockets[&fd];
        let peer = socket.peer().and_then(|peer| self.sockets.get(&peer));
        let used = socket.in_transit_bytes + peer.map_or(0, |peer| peer.received.len());
        self.timing.socket_buffer_bytes.saturating_sub(used)
    }

    /// Copies the received bytes to `buffer` without consuming them. Zero is the end of the stream.
    pub fn peek(&mut self, fd: Fd, buffer: &mut [u8]) -> Result<usize, Errno> {
        let socket = self.socket(fd);
        if !socket.received.is_empty() {
            let mut received = &*socket.received.make_contiguous();
            return Ok(received.read(buffer).expect("a slice is readable"));
        }

        match &mut socket.state {
            _ if socket.has_received_fin => Ok(0),
            SocketState::Broken(error) => error.take().map_or(Ok(0), Err),
            _ => Err(libc::EAGAIN),
        }
    }

    pub fn receive(&mut self, fd: Fd, buffer: &mut [u8]) -> Result<usize, Errno> {
        let len = self.peek(fd, buffer)?;
        let socket = self.socket(fd);
        socket.received.drain(..len);

        // The sender may have been waiting for this space.
        if let Some(peer) = socket.peer()
            && (self.sockets.get(&peer)).is_some_and(|sender| sender.is_write_blocked)
        {
            self.poller.notify(peer);
        }
        Ok(len)
    }

    pub fn received_bytes(&mut self, fd: Fd) -> usize {
        self.socket(fd).received.len()
    }

    pub fn shut_down_writing(&mut self, fd: Fd) -> Result<(), Errno> {
        let socket = self.socket(fd);
        if socket.peer().is_none() {
            return Err(libc::ENOTCONN);
        }

        if !socket.has_sent_fin {
            socket.has_sent_fin = true;
            self.enqueue(fd, Payload::Fin);
        }
        Ok(())
    }

    /// Closes a descriptor of any kind.
    pub fn close(&mut self, fd: Fd) {
        self.poller.deregister(fd);
        let Some(socket) = self.sockets.get_mut(&fd) else {
            return;
        };
        socket.owner = None;

        match &mut socket.state {
            // Closing a socket with unread data resets the connection, and loses the unsent data.
            SocketState::Connected { .. } if !socket.received.is_empty() => {
                socket.in_transit.clear();
                self.enqueue(fd, Payload::Reset);
            }
            SocketState::Connected { .. } => {
                socket.has_sent_fin = true;
                self.enqueue(fd, Payload::Fin);
            }
            SocketState::Listening(backlog) => {
                let backlog = std::mem::take(backlog);
                self.listeners.remove(&socket.local);
                self.sockets.remove(&fd);
                backlog.into_iter().for_each(|pending| self.close(pending));
            }
            _ => drop(self.sockets.remove(&fd)),
        }
    }

    /// Returns the epoll events of a descriptor. One that is not a socket is an eventfd, which is
    /// reported only after a write.
    pub fn events(&self, fd: Fd) -> i32 {
        let Some(socket) = self.sockets.get(&fd) else {
            return libc::EPOLLIN;
        };
        let event_if = |condition, events| if condition { events } else { 0 };
        let end_of_stream = libc::EPOLLIN | libc::EPOLLRDHUP;

        match &socket.state {
            SocketState::New | SocketState::Connecting => 0,
            SocketState::Listening(backlog) => event_if(!backlog.is_empty(), libc::EPOLLIN),
            SocketState::Connected { .. } => {
                event_if(!socket.received.is_empty(), libc::EPOLLIN)
                    | event_if(socket.has_received_fin, end_of_stream)
                    | event_if(self.free_buffer_bytes(fd) > 0, libc::EPOLLOUT)
            }
            SocketState::Broken(error) => {
                let closed = end_of_stream | libc::EPOLLOUT | libc::EPOLLHUP;
                closed | event_if(error.is_some(), libc::EPOLLERR)
            }
        }
    }
}
