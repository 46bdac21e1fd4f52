//! Tests of inter-broker connections over real loopback sockets, including hostile clients.

mod cluster;
mod connections;
mod delivery;
mod detector;
mod frames;
mod handshake;
mod intruders;
mod liveness;
mod messages;
mod probe;
mod tls;
