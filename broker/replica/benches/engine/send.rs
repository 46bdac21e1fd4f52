//! Compares ways to send records from a cached file to a loopback socket, without the engine. The
//! results decided the fetch path; see docs/performance/storage.md.

use crate::report::{Ratio, median, thread_cpu_seconds};
use rustix::buffer::spare_capacity;
use std::fs::{self, File};
use std::hint::black_box;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::Instant;

const FILE_BYTES: usize = 512 << 20;
const ENTRY_BYTES: usize = 64 << 10;
const PARTITION_BYTES: usize = 1 << 20;
const RESPONSE_BYTES: usize = 8 << 20;
/// This much fits in the CPU cache between the read and the write.
const CHUNK_BYTES: usize = 256 << 10;

/// Sends the response that starts at an offset of the file.
type Method = fn(&File, u64, &mut TcpStream);

const METHODS: [(&str, Method); 5] = [
    ("read, verify, copy, write the response", copy_response),
    ("read, verify, write the response", read_response),
    ("read, verify and write each chunk", stream_chunks),
    ("read, verify, sendfile", verify_and_send_file),
    ("sendfile", send_file),
];

pub fn compare(dir: &Path, rounds: usize) {
    let path = dir.join("plain");
    fs::write(&path, vec![7u8; FILE_BYTES]).expect("write a plain file");
    let file = File::open(&path).expect("open");
    file.sync_data().expect("sync");
    let mut results: [(Ratio, Vec<f64>); METHODS.len()] = Default::default();
    for _ in 0..rounds {
        let measured = METHODS.map(|(_, method)| measure(&file, method));
        for ((speeds, cpu), (speed, cpu_per_gb)) in results.iter_mut().zip(measured) {
            speeds.push(speed, measured[0].0);
            cpu.push(cpu_per_gb);
        }
    }
    println!("\n## sending 64 KiB entries from the page cache to a socket");
    println!("| method | MB/s | of the first | sender's CPU s/GB |\n|---|---|---|---|");
    for ((name, _), (speeds, cpu)) in METHODS.iter().zip(results) {
        let megabytes = speeds.megabytes();
        let ratio = speeds.text();
        println!("| {name} | {megabytes} | {ratio} | {:.2} |", median(&cpu));
    }
    println!(
        "\nthe receiver sees a write that follows sendfile: {}",
        later_write_reaches_receiver(&path)
    );
    fs::remove_file(path).expect("remove");
}

/// Returns bytes per second, and the sender's CPU seconds per GB.
fn measure(file: &File, method: Method) -> (f64, f64) {
    let (mut sender, mut receiver) = socket_pair();
    let receiving = std::thread::spawn(move || {
        let mut response = vec![0; RESPONSE_BYTES];
        while receiver.read_exact(&mut response).is_ok() {}
    });
    let start = Instant::now();
    let cpu = thread_cpu_seconds();
    for offset in (0..FILE_BYTES).step_by(RESPONSE_BYTES) {
        method(file, offset as u64, &mut sender);
    }
    drop(sender);
    receiving.join().expect("the receiver ends");
    let bytes = FILE_BYTES as f64;
    let cpu_per_gb = (thread_cpu_seconds() - cpu) / (bytes / 1e9);
    (bytes / start.elapsed().as_secs_f64(), cpu_per_gb)
}

fn socket_pair() -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("bind");
    let sender = TcpStream::connect(listener.local_addr().expect("an address")).expect("connect");
    sender.set_nodelay(true).expect("set TCP_NODELAY");
    (sender, listener.accept().expect("accept").0)
}

fn offsets(start: u64, bytes: usize, step: usize) -> impl Iterator<Item = u64> {
    (start..start + bytes as u64).step_by(step)
}

fn read_and_verify(file: &File, offset: u64, buffer: &mut [u8]) {
    for (entry, offset) in buffer
        .chunks_mut(ENTRY_BYTES)
        .zip((offset..).step_by(ENTRY_BYTES))
    {
        file.read_exact_at(entry, offset).expect("read");
        black_box(crc32c::crc32c(entry));
    }
}

fn copy_response(file: &File, start: u64, socket: &mut TcpStream) {
    let read_partition = |start| {
        let mut records = Vec::with_capacity(PARTITION_BYTES);
        let mut entry = vec![0; ENTRY_BYTES];
        for offset in offsets(start, PARTITION_BYTES, ENTRY_BYTES) {
            read_and_verify(file, offset, &mut entry);
            records.extend_from_slice(&entry);
        }
        records
    };
    let partitions = offsets(start, RESPONSE_BYTES, PARTITION_BYTES).map(read_partition);
    for records in partitions.collect::<Vec<_>>() {
        socket.write_all(&records).expect("write");
    }
}

fn read_response(file: &File, start: u64, socket: &mut TcpStream) {
    let read_chunk = |offset| {
        let mut chunk = Vec::with_capacity(CHUNK_BYTES);
        rustix::io::pread(file, spare_capacity(&mut chunk), offset).expect("read");
        black_box(crc32c::crc32c(&chunk));
        chunk
    };
    let chunks = offsets(start, RESPONSE_BYTES, CHUNK_BYTES).map(read_chunk);
    for chunk in chunks.collect::<Vec<_>>() {
        socket.write_all(&chunk).expect("write");
    }
}

fn stream_chunks(file: &File, start: u64, socket: &mut TcpStream) {
    let mut chunk = vec![0; CHUNK_BYTES];
    for offset in offsets(start, RESPONSE_BYTES, CHUNK_BYTES) {
        read_and_verify(file, offset, &mut chunk);
        socket.write_all(&chunk).expect("write");
    }
}

fn verify_and_send_file(file: &File, start: u64, socket: &mut TcpStream) {
    let mut entry = vec![0; ENTRY_BYTES];
    for offset in offsets(start, RESPONSE_BYTES, ENTRY_BYTES) {
        read_and_verify(file, offset, &mut entry);
    }
    send_file(file, start, socket);
}

/// Sends each entry with its own call, because framing separates the entries in a real file.
fn send_file(file: &File, start: u64, socket: &mut TcpStream) {
    for offset in offsets(start, RESPONSE_BYTES, ENTRY_BYTES) {
        send_extent(file, offset, ENTRY_BYTES, socket);
    }
}

fn send_extent(file: &File, mut offset: u64, mut bytes: usize, socket: &TcpStream) {
    while bytes > 0 {
        bytes -= rustix::fs::sendfile(socket, file, Some(&mut offset), bytes).expect("sendfile");
    }
}

/// Overwrites a range after `sendfile` has returned, as recycling a log segment would.
fn later_write_reaches_receiver(path: &Path) -> bool {
    let file = File::options()
        .read(true)
        .write(true)
        .open(path)
        .expect("open");
    let (sender, mut receiver) = socket_pair();
    let mut received = [0; 4096];
    send_extent(&file, 0, received.len(), &sender);
    file.write_all_at(&[8; 4096], 0).expect("write");
    receiver.read_exact(&mut received).expect("read");
    received.contains(&8)
}
