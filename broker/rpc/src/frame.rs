//! Frame encoding. A frame is a `u32` length of the rest, a `u8` kind, the body and a MAC. Its
//! sequence number is implicit and not sent.

use bytes::{BufMut as _, Bytes, BytesMut};

use super::cursor::{Cursor, DecodeError};
use super::mac::{FrameMac, MAC_BYTES};
use super::{BrokerId, MAX_BROKERS};
use millrace_common::ports::{PeerId, RaftGroupId};

/// The length and the kind.
pub(super) const HEADER_BYTES: usize = 5;
/// The size of a frame excluding its body.
pub(super) const OVERHEAD_BYTES: usize = HEADER_BYTES + MAC_BYTES;
/// Body parts of at least this size are sent by reference instead of being copied.
const MIN_ZERO_COPY_BYTES: usize = 8 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameKind {
    Keepalive,
    Raft,
    Notification,
    Request,
    Response,
    /// A keepalive that asks for a keepalive in return.
    Ping,
    SilenceReport,
}

impl FrameKind {
    fn code(self) -> u8 {
        match self {
            FrameKind::Keepalive => 1,
            FrameKind::Raft => 2,
            FrameKind::Notification => 3,
            FrameKind::Request => 4,
            FrameKind::Response => 5,
            FrameKind::Ping => 6,
            FrameKind::SilenceReport => 7,
        }
    }

    pub(super) fn from_code(code: u8) -> Option<FrameKind> {
        [
            FrameKind::Keepalive,
            FrameKind::Raft,
            FrameKind::Notification,
            FrameKind::Request,
            FrameKind::Response,
            FrameKind::Ping,
            FrameKind::SilenceReport,
        ]
        .into_iter()
        .find(|kind| kind.code() == code)
    }
}

/// A frame body under construction. Small parts are copied into a buffer, and large parts are kept
/// by reference.
#[derive(Debug, Default)]
pub(super) struct FrameBody {
    closed: Vec<Bytes>,
    open: BytesMut,
    closed_bytes: usize,
}

impl FrameBody {
    pub(super) fn open(&mut self) -> &mut BytesMut {
        &mut self.open
    }

    pub(super) fn put(&mut self, bytes: &Bytes) {
        if bytes.len() < MIN_ZERO_COPY_BYTES {
            self.open.extend_from_slice(bytes);
            return;
        }
        self.close();
        self.closed_bytes += bytes.len();
        self.closed.push(bytes.clone());
    }

    pub(super) fn len(&self) -> usize {
        self.closed_bytes + self.open.len()
    }

    pub(super) fn into_parts(mut self) -> Vec<Bytes> {
        self.close();
        self.closed
    }

    fn close(&mut self) {
        if !self.open.is_empty() {
            self.closed_bytes += self.open.len();
            self.closed.push(self.open.split().freeze());
        }
    }
}

/// A frame waiting to be sent, with what is needed to report its outcome.
#[derive(Debug)]
pub(super) struct OutgoingFrame {
    kind: FrameKind,
    parts: Vec<Bytes>,
    body_bytes: usize,
    /// The number of raft messages in the frame.
    pub(super) messages: u64,
    /// The group and recipient of each snapshot message in the frame.
    pub(super) snapshots: Vec<(RaftGroupId, PeerId)>,
}

impl OutgoingFrame {
    pub(super) fn new(kind: FrameKind, body: FrameBody) -> OutgoingFrame {
        let body_bytes = body.len();
        OutgoingFrame {
            kind,
            parts: body.into_parts(),
            body_bytes,
            messages: 0,
            snapshots: Vec::new(),
        }
    }

    pub(super) fn raft(
        body: FrameBody,
        messages: u64,
        snapshots: Vec<(RaftGroupId, PeerId)>,
    ) -> OutgoingFrame {
        OutgoingFrame {
            messages,
            snapshots,
            ..OutgoingFrame::new(FrameKind::Raft, body)
        }
    }

    pub(super) fn notification(kind: u16, bytes: &Bytes) -> OutgoingFrame {
        let mut body = FrameBody::default();
        body.open().put_u16(kind);
        body.put(bytes);
        OutgoingFrame::new(FrameKind::Notification, body)
    }

    pub(super) fn request(id: u64, kind: u16, bytes: &Bytes) -> OutgoingFrame {
        let mut body = FrameBody::default();
        body.open().put_u64(id);
        body.open().put_u16(kind);
        body.put(bytes);
        OutgoingFrame::new(FrameKind::Request, body)
    }

    pub(super) fn response(id: u64, bytes: &Bytes) -> OutgoingFrame {
        let mut body = FrameBody::default();
        body.open().put_u64(id);
        body.put(bytes);
        OutgoingFrame::new(FrameKind::Response, body)
    }

    /// `kind` is `Keepalive` or `Ping`, which have the same body.
    pub(super) fn keepalive(
        kind: FrameKind,
        keepalive: KeepaliveClocks,
        bytes: &Bytes,
    ) -> OutgoingFrame {
        let mut body = FrameBody::default();
        body.open().put_u64(keepalive.sent_at);
        body.open().put_u64(keepalive.echo);
        body.open().put_u64(keepalive.echo_delay);
        body.put(bytes);
        OutgoingFrame::new(kind, body)
    }

    /// Returns the frame's size on the wire.
    pub(super) fn len(&self) -> usize {
        self.body_bytes + OVERHEAD_BYTES
    }

    /// Computes the frame's MAC and appends the encoded frame to `out`.
    pub(super) fn write(&self, frame_mac: &mut FrameMac, out: &mut FrameBody) {
        let length = self.body_bytes + OVERHEAD_BYTES - 4;
        let mut header = [0; HEADER_BYTES];
        // The queue rejects frames longer than `max_frame_bytes`, which fits in 32 bits.
        header[..4].copy_from_slice(&(length as u32).to_be_bytes());
        header[4] = self.kind.code();
        let parts = self.parts.iter().map(|part| &part[..]);
        let mac = frame_mac.sign(std::iter::once(&header[..]).chain(parts));
        out.open().put_slice(&header);
        for part in &self.parts {
            out.put(part);
        }
        out.open().put_slice(&mac);
    }
}

/// The timestamps in a keepalive, used to measure the round-trip time. In nanoseconds, they are the
/// sender's clock, the latest `sent_at` that it received from the recipient (0 if none), and how
/// long ago it received that.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct KeepaliveClocks {
    pub(super) sent_at: u64,
    pub(super) echo: u64,
    pub(super) echo_delay: u64,
}

/// A notice that `reporter` gets no answer from the `suspects`. Its body is the reporter's ID
/// followed by theirs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct SilenceReport {
    pub(super) reporter: BrokerId,
    pub(super) suspects: Vec<BrokerId>,
}

impl SilenceReport {
    pub(super) fn frame(&self) -> OutgoingFrame {
        let mut body = FrameBody::default();
        body.open().put_i32(self.reporter);
        for suspect in &self.suspects {
            body.open().put_i32(*suspect);
        }
        OutgoingFrame::new(FrameKind::SilenceReport, body)
    }

    pub(super) fn read(body: &[u8]) -> Result<SilenceReport, DecodeError> {
        let mut cursor = Cursor::new(body);
        let reporter = BrokerId::from_be_bytes(cursor.array("reporter ID")?);
        let mut suspects = Vec::new();
        while cursor.remaining() > 0 && suspects.len() < MAX_BROKERS {
            suspects.push(BrokerId::from_be_bytes(cursor.array("suspect ID")?));
        }
        Ok(SilenceReport { reporter, suspects })
    }
}

pub(super) fn read_keepalive(body: &Bytes) -> Result<(KeepaliveClocks, Bytes), DecodeError> {
    let mut cursor = Cursor::new(body);
    let keepalive = KeepaliveClocks {
        sent_at: cursor.u64("keepalive timestamps")?,
        echo: cursor.u64("keepalive timestamps")?,
        echo_delay: cursor.u64("keepalive timestamps")?,
    };
    Ok((keepalive, body.slice_ref(cursor.rest())))
}

pub(super) fn read_notification(body: &Bytes) -> Result<(u16, Bytes), DecodeError> {
    let mut cursor = Cursor::new(body);
    let kind = cursor.u16("notification kind")?;
    Ok((kind, body.slice_ref(cursor.rest())))
}

pub(super) fn read_request(body: &Bytes) -> Result<(u64, u16, Bytes), DecodeError> {
    let mut cursor = Cursor::new(body);
    let id = cursor.u64("request ID")?;
    let kind = cursor.u16("request kind")?;
    Ok((id, kind, body.slice_ref(cursor.rest())))
}

pub(super) fn read_response(body: &Bytes) -> Result<(u64, Bytes), DecodeError> {
    let mut cursor = Cursor::new(body);
    let id = cursor.u64("response ID")?;
    Ok((id, body.slice_ref(cursor.rest())))
}
