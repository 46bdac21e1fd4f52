//! One client: its requests in the order of their arrival, its answers in the same.
//!
//! Kafka takes one request of a connection at a time. So do we, but for appends, which may overlap one another: they are
//! handed over in order, and wait for the disk together.

use super::frame::{self, Ended};
use super::listen::Limits;
use crate::{Begun, Broker, Caller, Outcome, Serving};
use millrace_common::budget::Share;
use bytes::Buf as _;
use futures_util::future::poll_immediate;
use millrace_wire::Parts;
use millrace_wire::frame::decode_request_header;
use std::future::poll_fn;
use std::io;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::net::tcp::OwnedReadHalf;
use tokio::sync::{OwnedRwLockReadGuard, OwnedRwLockWriteGuard, RwLock, mpsc};
use tokio_util::sync::CancellationToken;

/// Requests of one connection that wait for their answers. More are not read.
const MAX_IN_FLIGHT: usize = 32;

/// How long a client may leave an answer unread while others wait for the memory it holds. Clients do rest: those of Java read
/// only while somebody polls.
const PRESSED_PATIENCE: Duration = Duration::from_secs(5);

/// Whether others may be served beside a request; held until it is answered.
enum Turn {
    Shared { _guard: OwnedRwLockReadGuard<()> },
    Alone { _guard: OwnedRwLockWriteGuard<()> },
}

struct InFlight {
    serving: Serving,
    /// When it was there before anything had to be waited for.
    outcome: Option<Outcome>,
    hold: Hold,
}

/// What a request keeps from others until its answer is written.
struct Hold {
    _turn: Turn,
    _memory: Option<Share>,
}

/// Serves until the client is gone, until something is wrong, or until `stop`; what was begun is answered. Says why it ended
/// when that is worth a line.
pub async fn serve(
    socket: TcpStream,
    broker: Arc<Broker>,
    caller: Arc<Caller>,
    limits: Arc<Limits>,
    stop: CancellationToken,
) -> Option<String> {
    // A delay costs more than a small packet; an error shows at the next read.
    let _ = socket.set_nodelay(true);
    let (reader, writer) = socket.into_split();
    let (queue, queued) = mpsc::channel(MAX_IN_FLIGHT);
    let reads = read_all(reader, broker, caller, limits.clone(), stop, queue);
    let writes = write_all(writer, queued, limits.idle);
    let (reads, writes) = (std::pin::pin!(reads), std::pin::pin!(writes));
    match futures_util::future::select(reads, writes).await {
        futures_util::future::Either::Left((ended, writes)) => {
            // The queue is closed: what is in it is answered yet.
            match writes.await {
                Err(why) => Some(why),
                Ok(()) => worth_a_line(ended),
            }
        }
        futures_util::future::Either::Right((why, _)) => why.err(),
    }
}

fn worth_a_line(ended: Result<(), Ended>) -> Option<String> {
    match ended {
        Ok(()) | Err(Ended::Closed | Ended::Torn | Ended::Idle(_)) => None,
        Err(Ended::Io(error)) if error.kind() == std::io::ErrorKind::ConnectionReset => None,
        Err(why) => Some(why.to_string()),
    }
}

async fn read_all(
    mut reader: OwnedReadHalf,
    broker: Arc<Broker>,
    caller: Arc<Caller>,
    limits: Arc<Limits>,
    stop: CancellationToken,
    queue: mpsc::Sender<InFlight>,
) -> Result<(), Ended> {
    let turns = Arc::new(RwLock::new(()));
    loop {
        let length = tokio::select! {
            () = stop.cancelled() => return Ok(()),
            length = next_length(&mut reader, &limits, &queue) => length?,
        };
        // Whoever sends on while they are throttled is not read; the socket's buffers fill.
        if !unmuted(&broker, &caller, &limits, &stop).await? {
            return Ok(());
        }
        let arrived = match length > frame::FIRST_BYTES {
            true => rustix::io::ioctl_fionread(reader.as_ref()).unwrap_or(0) as usize,
            false => 0,
        };
        let (mut request, memory) =
            frame::read_body(&mut reader, length, arrived, &limits.requests).await?;
        let header = decode_request_header(&mut request);
        let overlaps = header
            .as_ref()
            .is_ok_and(|header| crate::may_overlap(header.api_key));
        let waits = header
            .as_ref()
            .is_ok_and(|header| crate::waits_for_others(header.api_key));
        let turn = match overlaps {
            true => Turn::Shared {
                _guard: turns.clone().read_owned().await,
            },
            false => Turn::Alone {
                _guard: turns.clone().write_owned().await,
            },
        };
        // The answer to the one before may have said so meanwhile.
        if !unmuted(&broker, &caller, &limits, &stop).await? {
            return Ok(());
        }
        let begun = Begun::default();
        let mut serving: Serving = match header {
            Ok(header) => crate::serve(&broker, &caller, header, request, begun.clone()),
            Err(error) => Box::pin(std::future::ready(Outcome::Close(error.to_string()))),
        };
        // The next request that may overlap with this one follows it, so that appends are in the order of their arrival.
        let outcome = poll_fn(|context| match serving.as_mut().poll(context) {
            Poll::Ready(outcome) => Poll::Ready(Some(outcome)),
            Poll::Pending if overlaps && !begun.is_so() => Poll::Pending,
            Poll::Pending => Poll::Ready(None),
        })
        .await;
        // One that waits, for records or for a group, may do so for long, and a small one holds no more than any connection does.
        // And members that wait for a missing one would hold the memory that it needs to join.
        let is_light = outcome.is_none() && !overlaps && (waits || length <= frame::FIRST_BYTES);
        let in_flight = InFlight {
            serving,
            outcome,
            hold: Hold {
                _turn: turn,
                _memory: (!is_light).then_some(memory),
            },
        };
        if queue.send(in_flight).await.is_err() {
            return Ok(());
        }
    }
}

/// Returns when the connection may be read from; false when `stop` comes before. A client whose turn comes only after it would
/// be idle is ended as one that is.
async fn unmuted(
    broker: &Broker,
    caller: &Caller,
    limits: &Limits,
    stop: &CancellationToken,
) -> Result<bool, Ended> {
    let mut patience = limits.idle;
    while let Some(rest) = caller.mute.rest(&broker.quotas) {
        let _muted = broker.metrics.throttles.mute();
        let step = rest.min(patience);
        tokio::select! {
            () = stop.cancelled() => return Ok(false),
            () = tokio::time::sleep(step) => patience -= step,
        }
        if patience.is_zero() {
            return Err(Ended::Idle(limits.idle));
        }
    }
    Ok(true)
}

/// A connection is idle only while no request of it waits for its answer.
async fn next_length(
    reader: &mut OwnedReadHalf,
    limits: &Limits,
    queue: &mpsc::Sender<InFlight>,
) -> Result<usize, Ended> {
    loop {
        match frame::read_length(reader, limits.idle, limits.max_request_bytes).await {
            Err(Ended::Idle(_)) if queue.capacity() < MAX_IN_FLIGHT => {}
            length => return length,
        }
    }
}

/// Answers that are there together leave together: appends that shared a sync wake their producer once.
async fn write_all(
    mut writer: impl AsyncWrite + Unpin,
    mut queued: mpsc::Receiver<InFlight>,
    patience: Duration,
) -> Result<(), String> {
    let mut answers = Answers::default();
    loop {
        let mut next = std::pin::pin!(next_outcome(&mut queued));
        let ready = poll_immediate(&mut next).await;
        let joins = matches!(ready, Some(Some((Outcome::Answer { .. }, _))));
        if !joins
            && !std::mem::take(&mut answers)
                .send(&mut writer, patience)
                .await?
        {
            return Ok(());
        }
        let next = match ready {
            Some(next) => next,
            None => next.await,
        };
        match next {
            None => return Ok(()),
            Some((Outcome::NoAnswer, _)) => {}
            Some((Outcome::Close(why), _)) => return Err(why),
            Some((Outcome::Answer { frame, held }, hold)) => {
                answers.frames.append(frame);
                answers.memory.extend(held);
                answers.holds.push(hold);
            }
        }
    }
}

async fn next_outcome(queued: &mut mpsc::Receiver<InFlight>) -> Option<(Outcome, Hold)> {
    let in_flight = queued.recv().await?;
    let outcome = match in_flight.outcome {
        Some(outcome) => outcome,
        None => in_flight.serving.await,
    };
    Some((outcome, in_flight.hold))
}

/// No more than were in flight: no request is read while they are gathered.
#[derive(Default)]
struct Answers {
    frames: Parts,
    memory: Vec<Share>,
    holds: Vec<Hold>,
}

impl Answers {
    /// False when the client is gone.
    async fn send(
        self,
        writer: &mut (impl AsyncWrite + Unpin),
        patience: Duration,
    ) -> Result<bool, String> {
        let is_wanted = || self.memory.iter().any(Share::is_wanted);
        match write(writer, self.frames, patience, is_wanted).await {
            Ok(Written::All) => Ok(true),
            Err(_) => Ok(false),
            Ok(Written::Unread) => Err(format!("an answer was not read for {patience:?}")),
            Ok(Written::Pressed) => Err(format!(
                "an answer was not read for {PRESSED_PATIENCE:?} while others waited for its memory"
            )),
        }
    }
}

enum Written {
    All,
    Unread,
    Pressed,
}

/// Writes until nothing is taken for `patience`, or, while `is_wanted`, for less.
async fn write(
    writer: &mut (impl AsyncWrite + Unpin),
    mut frame: Parts,
    patience: Duration,
    is_wanted: impl Fn() -> bool,
) -> io::Result<Written> {
    let mut unread = Duration::ZERO;
    while frame.has_remaining() {
        let step = PRESSED_PATIENCE.min(patience);
        match tokio::time::timeout(step, writer.write_buf(&mut frame)).await {
            Ok(Ok(0)) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(written) => {
                written?;
                unread = Duration::ZERO;
            }
            Err(_) if is_wanted() => return Ok(Written::Pressed),
            Err(_) => {
                unread += step;
                if unread >= patience {
                    return Ok(Written::Unread);
                }
            }
        }
    }
    Ok(Written::All)
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_common::budget::Budget;
    use bytes::BytesMut;

    const PATIENCE: Duration = Duration::from_secs(600);

    async fn unread(held: &Share) -> (Written, Duration) {
        let (_client, mut server) = tokio::io::duplex(10);
        let frame = Parts::from(BytesMut::zeroed(100));
        let began = tokio::time::Instant::now();
        let written = write(&mut server, frame, PATIENCE, || held.is_wanted()).await;
        (written.expect("nothing fails"), began.elapsed())
    }

    /// What is written within a second of two answers with `behind` after them, and how the connection has ended by then.
    async fn written_before(behind: Serving) -> (Vec<u8>, Option<Result<(), String>>) {
        let answer = |bytes: &str| -> Serving {
            let (frame, held) = (Parts::from(BytesMut::from(bytes)), Vec::new());
            Box::pin(std::future::ready(Outcome::Answer { frame, held }))
        };
        let (queue, queued) = mpsc::channel(MAX_IN_FLIGHT);
        for serving in [answer("one"), answer("two"), behind, answer("last")] {
            let _guard = Arc::new(RwLock::new(())).read_owned().await;
            let hold = Hold {
                _turn: Turn::Shared { _guard },
                _memory: None,
            };
            assert!(
                queue
                    .try_send(InFlight {
                        serving,
                        outcome: None,
                        hold
                    })
                    .is_ok()
            );
        }
        drop(queue);
        let mut written = Vec::new();
        let writes = write_all(&mut written, queued, PATIENCE);
        let ended = tokio::time::timeout(Duration::from_secs(1), writes).await;
        (written, ended.ok())
    }

    #[tokio::test(start_paused = true)]
    async fn answers_leave_in_order_whatever_becomes_of_the_next_request() {
        let waits = written_before(Box::pin(std::future::pending())).await;
        assert_eq!(waits, (b"onetwo".to_vec(), None));
        let closes = written_before(Box::pin(async { Outcome::Close("why".into()) })).await;
        assert_eq!(closes, (b"onetwo".to_vec(), Some(Err("why".into()))));
        let silent = written_before(Box::pin(async { Outcome::NoAnswer })).await;
        assert_eq!(silent, (b"onetwolast".to_vec(), Some(Ok(()))));
    }

    #[tokio::test(start_paused = true)]
    async fn an_answer_may_stay_unread_until_others_wait_for_its_memory() {
        let budget = Budget::new(0);
        let held = budget.take(1).await;
        assert!(matches!(unread(&held).await, (Written::Unread, PATIENCE)));
        let wait = tokio::spawn(async move { budget.take(1).await });
        tokio::task::yield_now().await;
        assert!(matches!(
            unread(&held).await,
            (Written::Pressed, PRESSED_PATIENCE)
        ));
        wait.abort();
    }
}
