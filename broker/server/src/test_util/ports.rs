//! Ports for processes that must know each other's addresses before they start.

use std::net::{TcpListener, UdpSocket};
use std::ops::Range;

/// Below the ephemeral range, so that outgoing connections never take one of these ports.
const PORTS: Range<u16> = 21_000..31_000;

/// Returns a free TCP port that no other running test receives.
///
/// Tests run in separate processes. The UDP port of the same number serves as a reservation, which
/// the kernel releases when the process exits.
pub fn free_port() -> u16 {
    let start = PORTS.start + (std::process::id() % 500) as u16 * 20;
    for port in (start..PORTS.end).chain(PORTS.start..start) {
        if let Ok(reservation) = UdpSocket::bind(("127.0.0.1", port))
            && TcpListener::bind(("127.0.0.1", port)).is_ok()
        {
            std::mem::forget(reservation);
            return port;
        }
    }
    panic!("no free port in {PORTS:?}")
}
