//! Sockets, epoll and eventfd, as far as Tokio uses them. All sockets are non-blocking IPv4 TCP.

use super::to_c;
use crate::os::network::{Errno, FIRST_SIMULATED_FD, Fd};
use crate::os::scheduler::Wait;
use crate::os::{block, current_thread, kernel};
use libc::{c_int, c_uint, c_ulong, c_void, epoll_event, iovec, msghdr, sockaddr_in, socklen_t};
use std::net::SocketAddrV4;
use std::time::Duration;

fn is_simulated(fd: Fd) -> bool {
    fd >= FIRST_SIMULATED_FD
}

fn from_sockaddr(address: sockaddr_in) -> SocketAddrV4 {
    let host = u32::from_be(address.sin_addr.s_addr).into();
    SocketAddrV4::new(host, u16::from_be(address.sin_port))
}

unsafe fn write_sockaddr(address: SocketAddrV4, result: *mut sockaddr_in, len: *mut socklen_t) {
    // SAFETY: the caller has passed a buffer for any kind of address, and its length.
    unsafe {
        *result = sockaddr_in {
            sin_family: libc::AF_INET as _,
            sin_port: address.port().to_be(),
            sin_addr: libc::in_addr {
                s_addr: address.ip().to_bits().to_be(),
            },
            sin_zero: [0; 8],
        };
        *len = size_of::<sockaddr_in>() as _;
    }
}

unsafe fn gather(parts: *const iovec, count: usize) -> Vec<u8> {
    let mut bytes = Vec::new();
    // SAFETY: the caller has passed `count` valid buffers.
    unsafe {
        for part in std::slice::from_raw_parts(parts, count) {
            bytes.extend(std::slice::from_raw_parts(
                part.iov_base.cast::<u8>(),
                part.iov_len,
            ));
        }
    }
    bytes
}

fn send_bytes(fd: Fd, bytes: &[u8]) -> Result<isize, Errno> {
    let mut kernel = kernel();
    let len = kernel.network.send(fd, bytes)?;
    let checksum = crc32c::crc32c(&bytes[..len]);
    kernel.scheduler.add_to_hash(checksum.into());
    Ok(len as isize)
}

/// Fills `events` with the changed descriptors of `epoll`, and returns their number.
fn wait_for_events(epoll: Fd, events: &mut [epoll_event], timeout: Option<Duration>) -> usize {
    let deadline = timeout.map(|timeout| kernel().scheduler.now() + timeout);
    loop {
        let mut kernel = kernel();
        let mut count = 0;
        while count < events.len()
            && let Some(changed) = kernel.network.poller.pop_changed(epoll)
        {
            events[count] = epoll_event {
                events: kernel.network.events(changed.fd) as u32,
                u64: changed.token,
            };
            count += usize::from(events[count].events != 0);
        }

        if count > 0 || !block(kernel, Wait::Epoll(epoll), deadline) {
            return count;
        }
    }
}

replace! {
    fn socket(domain: c_int, kind: c_int, protocol: c_int) -> c_int => {
        if domain != libc::AF_INET {
            return to_c(Err(libc::EAFNOSUPPORT));
        }
        let mut kernel = kernel();
        let process = kernel.scheduler.process_of(current_thread());
        let host = kernel.scheduler.host_of(process);
        kernel.network.open_socket(process, host)
    }

    fn bind(fd: Fd, address: *const sockaddr_in, len: socklen_t) -> c_int => {
        kernel().network.bind(fd, from_sockaddr(*address).port());
        0
    }

    fn listen(fd: Fd, backlog: c_int) -> c_int => {
        to_c(kernel().network.listen(fd).map(|()| 0))
    }

    fn accept4(fd: Fd, address: *mut sockaddr_in, len: *mut socklen_t, flags: c_int) -> c_int => {
        let accepted = kernel().network.accept(fd);
        if let Ok(accepted) = accepted {
            getpeername(accepted, address, len);
        }
        to_c(accepted)
    }

    fn connect(fd: Fd, address: *const sockaddr_in, len: socklen_t) -> c_int => {
        kernel().network.connect(fd, from_sockaddr(*address));
        to_c(Err(libc::EINPROGRESS))
    }

    fn getsockname(fd: Fd, address: *mut sockaddr_in, len: *mut socklen_t) -> c_int => {
        write_sockaddr(kernel().network.local_address(fd), address, len);
        0
    }

    fn getpeername(fd: Fd, address: *mut sockaddr_in, len: *mut socklen_t) -> c_int => {
        let Some(remote) = kernel().network.remote_address(fd) else {
            return to_c(Err(libc::ENOTCONN));
        };
        write_sockaddr(remote, address, len);
        0
    }

    fn setsockopt(fd: Fd, level: c_int, name: c_int, value: *const c_uint, len: socklen_t) -> c_int
    => {
        if (level, name) == (libc::IPPROTO_TCP, libc::TCP_USER_TIMEOUT) && *value > 0 {
            let timeout = Duration::from_millis((*value).into());
            kernel().network.set_user_timeout(fd, timeout);
        }
        0
    }

    fn getsockopt(fd: Fd, level: c_int, name: c_int, value: *mut c_int, len: *mut socklen_t)
    -> c_int => {
        assert_eq!((level, name), (libc::SOL_SOCKET, libc::SO_ERROR));
        *value = kernel().network.take_error(fd).unwrap_or(0);
        0
    }

    fn send(fd: Fd, bytes: *const u8, len: usize, flags: c_int) -> isize, if is_simulated(fd) => {
        to_c(send_bytes(fd, std::slice::from_raw_parts(bytes, len)))
    }

    fn sendmsg(fd: Fd, message: *const msghdr, flags: c_int) -> isize, if is_simulated(fd) => {
        to_c(send_bytes(fd, &gather((*message).msg_iov, (*message).msg_iovlen)))
    }

    fn writev(fd: Fd, parts: *const iovec, count: c_int) -> isize, if is_simulated(fd) => {
        to_c(send_bytes(fd, &gather(parts, count as usize)))
    }

    fn recv(fd: Fd, buffer: *mut u8, len: usize, flags: c_int) -> isize, if is_simulated(fd) => {
        // Only initialized memory may become a slice, and the caller's buffer can be large.
        let len = len.min(kernel().network.received_bytes(fd));
        buffer.write_bytes(0, len);
        let buffer = std::slice::from_raw_parts_mut(buffer, len);

        let received = match flags & libc::MSG_PEEK {
            0 => kernel().network.receive(fd, buffer),
            _ => kernel().network.peek(fd, buffer),
        };
        to_c(received.map(|len| len as isize))
    }

    fn shutdown(fd: Fd, direction: c_int) -> c_int, if is_simulated(fd) => {
        to_c(kernel().network.shut_down_writing(fd).map(|()| 0))
    }

    fn ioctl(fd: Fd, request: c_ulong, value: *mut c_int) -> c_int, if is_simulated(fd) => {
        if request == libc::FIONREAD {
            *value = kernel().network.received_bytes(fd) as c_int;
        }
        0
    }

    // Tokio duplicates only its epoll descriptor. The copy can have the same number, because
    // closing that kind of descriptor has no effect.
    fn fcntl(fd: Fd, command: c_int, argument: c_ulong) -> c_int, if is_simulated(fd) => {
        match command {
            libc::F_DUPFD_CLOEXEC => fd,
            libc::F_GETFL => libc::O_NONBLOCK,
            _ => 0,
        }
    }

    fn close(fd: Fd) -> c_int, if is_simulated(fd) => {
        kernel().network.close(fd);
        0
    }

    fn eventfd(initial_value: c_uint, flags: c_int) -> c_int => { kernel().network.new_fd() }

    // Sockets are written with `send`, so the descriptor is an eventfd.
    fn write(fd: Fd, bytes: *const c_void, len: usize) -> isize, if is_simulated(fd) => {
        kernel().network.poller.notify(fd);
        len as isize
    }

    fn epoll_create1(flags: c_int) -> c_int => { kernel().network.new_fd() }

    // Tokio also registers a real socket for signals, which is never reported.
    fn epoll_ctl(epoll: Fd, operation: c_int, fd: Fd, event: *mut epoll_event) -> c_int => {
        let poller = &mut kernel().network.poller;
        if operation == libc::EPOLL_CTL_DEL {
            poller.deregister(fd);
        } else if is_simulated(fd) {
            poller.register(epoll, fd, (*event).u64);
        }
        0
    }

    fn epoll_wait(epoll: Fd, events: *mut epoll_event, capacity: c_int, timeout_ms: c_int) -> c_int
    => {
        const MAX_EVENTS: usize = 32;
        let mut found = [epoll_event { events: 0, u64: 0 }; MAX_EVENTS];
        let timeout = u64::try_from(timeout_ms).ok().map(Duration::from_millis);

        let count = wait_for_events(epoll, &mut found[..MAX_EVENTS.min(capacity as usize)], timeout);
        events.copy_from(found.as_ptr(), count);
        count as c_int
    }
}
