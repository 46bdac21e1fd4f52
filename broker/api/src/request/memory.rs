//! Memory accounting for requests and responses. See docs/design/memory.md.
//!
//! A request reserves memory in this order, each step from a different pool:
//!
//! 1. its frame, while it is read from the socket;
//! 2. its [`request_cost`], before it is decoded;
//! 3. its response, if the size depends on the broker's state instead of on the request;
//! 4. the records of a Fetch response.
//!
//! Produce and Fetch have their own pools for the first two steps, so that other requests cannot
//! delay them.
//!
//! **Invariant:** a request waits for a pool only while it holds nothing from that pool or from a
//! later one, so waiting cannot deadlock.

use crate::{Reply, RequestContext};
use millrace_common::memory_plan::{MemoryHolder, MemoryPlan, MemoryUsage};
use millrace_common::metrics::Limit;
use millrace_config::BrokerConfig;
use millrace_limits::{AllowanceRule, Holder, Ledger, MemoryBudget, Pool, Reservation};
use millrace_wire::ApiKey;
use millrace_wire::check::MessageShape;
use millrace_wire::messages::traits::Encodable;

/// Requests and responses up to this size reserve nothing. They count as connection overhead, so
/// heartbeats and other small requests never wait for memory.
pub(crate) const UNRESERVED_BYTES: usize = 16 << 10;

/// A connection can have many Produce responses queued, so only those up to this size count as its
/// overhead. A larger one keeps the reservation of its request's frame.
const UNRESERVED_PIPELINED_BYTES: usize = 256;

/// The memory of a response struct plus its encoding, as a multiple of the encoded size.
const RESPONSE_EXPANSION: usize = 4;

/// The pools from which one class of requests reserves memory.
#[derive(Debug)]
pub struct RequestPools {
    pub frames: MemoryBudget,
    requests: MemoryBudget,
}

/// All pools for requests and responses on this broker.
#[derive(Debug)]
pub struct MemoryPools {
    pub plan: MemoryPlan,
    pub(crate) data: RequestPools,
    control: RequestPools,
    pub(crate) waiting_fetches: Pool,
    pub(crate) fetched_records: MemoryBudget,
    pub responses: MemoryBudget,
    /// Partly built responses that are waiting for a larger reservation.
    waiting_responses: Pool,
    pub(crate) codecs: MemoryBudget,
}

impl MemoryPools {
    pub fn new(plan: MemoryPlan, config: &BrokerConfig) -> MemoryPools {
        let rule = AllowanceRule::new(config.principal_allowance_percent);
        let budget = |holder| MemoryBudget::new(plan.share(holder), rule);
        let data_frame_bytes = usize::try_from(config.queued_max_request_bytes)
            .unwrap_or(plan.share(MemoryHolder::DataFrames));
        MemoryPools {
            plan,
            data: RequestPools {
                frames: MemoryBudget::new(data_frame_bytes, rule),
                requests: budget(MemoryHolder::DataRequests),
            },
            control: RequestPools {
                frames: budget(MemoryHolder::ControlFrames),
                requests: budget(MemoryHolder::ControlRequests),
            },
            waiting_fetches: Pool::new(plan.share(MemoryHolder::WaitingFetches), rule),
            fetched_records: budget(MemoryHolder::FetchedRecords),
            responses: budget(MemoryHolder::Responses),
            waiting_responses: Pool::new(plan.share(MemoryHolder::Responses), rule),
            codecs: budget(MemoryHolder::Codecs),
        }
    }

    pub(crate) fn for_api(&self, api_key: i16) -> &RequestPools {
        match ApiKey::try_from(api_key) {
            Ok(
                ApiKey::Produce
                | ApiKey::MirrorAppend
                | ApiKey::Fetch
                | ApiKey::ShareFetch
                | ApiKey::ShareAcknowledge,
            ) => &self.data,
            _ => &self.control,
        }
    }

    fn budgets(&self) -> [(MemoryHolder, &MemoryBudget); 7] {
        [
            (MemoryHolder::DataFrames, &self.data.frames),
            (MemoryHolder::DataRequests, &self.data.requests),
            (MemoryHolder::ControlFrames, &self.control.frames),
            (MemoryHolder::ControlRequests, &self.control.requests),
            (MemoryHolder::FetchedRecords, &self.fetched_records),
            (MemoryHolder::Responses, &self.responses),
            (MemoryHolder::Codecs, &self.codecs),
        ]
    }

    fn ledgers(&self) -> impl Iterator<Item = (MemoryHolder, Ledger)> {
        let ledgers = self.budgets().map(|(part, budget)| (part, budget.ledger()));
        let waiting = (MemoryHolder::WaitingFetches, self.waiting_fetches.ledger());
        ledgers.into_iter().chain([waiting])
    }

    pub fn usage(&self) -> Vec<MemoryUsage> {
        self.ledgers()
            .map(|(holder, ledger)| MemoryUsage {
                holder,
                used_bytes: ledger.holdings().total(),
                limit_bytes: ledger.capacity(),
            })
            .collect()
    }

    pub(crate) fn pools(&self) -> Vec<(&'static str, Ledger)> {
        let pools = self.ledgers().map(|(part, ledger)| (part.label(), ledger));
        let waiting = ("waiting_responses", self.waiting_responses.ledger());
        pools.chain([waiting]).collect()
    }

    /// Returns whether a request waits for memory of any kind that `holder` has reserved.
    pub(crate) fn is_blocked_by(&self, holder: &Holder) -> bool {
        self.budgets()
            .iter()
            .any(|(_, budget)| budget.is_blocked_by(holder))
    }
}

/// Estimates the memory for decoding and handling a request, and for a response with one entry per
/// element of the request.
pub fn request_cost(api: ApiKey, shape: &MessageShape) -> usize {
    let element_bytes = match api {
        // These handlers keep one future per element.
        ApiKey::AlterPartitionReassignments
        | ApiKey::CreatePartitions
        | ApiKey::CreateTopics
        | ApiKey::DeleteRecords
        | ApiKey::DeleteTopics
        | ApiKey::ElectLeaders => 1536,
        ApiKey::Produce | ApiKey::Fetch | ApiKey::ShareFetch | ApiKey::ShareAcknowledge => 1024,
        // Each result can have a message or a stop reason.
        ApiKey::AlterMirrors | ApiKey::DescribeMirrors | ApiKey::MirrorAppend => 1024,
        // This handler skips repeated partitions and reserves memory for its response itself.
        ApiKey::OffsetFetch => 128,
        _ => 512,
    };
    let copied_bytes = match api {
        // The records stay in the frame.
        ApiKey::Produce | ApiKey::MirrorAppend => shape.string_bytes + shape.inherited_bytes,
        // These handlers do not copy a name for each element, or reserve memory for doing so.
        ApiKey::OffsetCommit | ApiKey::OffsetFetch => shape.string_bytes,
        _ => shape.string_bytes + shape.binary_bytes + shape.inherited_bytes,
    };
    shape.decoded_bytes + shape.elements * element_bytes + copied_bytes
}

/// The reason why a request cannot get memory. Most responses cannot carry this error, so the
/// connection is closed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum MemoryError {
    #[error(
        "handling this {api} request would take about {bytes} bytes, but the limit is {limit}; send smaller requests or raise millrace.memory.bytes"
    )]
    RequestTooLarge {
        api: ApiKey,
        bytes: usize,
        limit: usize,
    },
    #[error(
        "the response would take more than {limit} bytes; request less at a time or raise millrace.memory.bytes"
    )]
    ResponseTooLarge { limit: usize },
    #[error("too many large responses are waiting for memory; raise millrace.memory.bytes")]
    Overloaded,
}

impl<R> From<MemoryError> for Reply<R> {
    fn from(error: MemoryError) -> Reply<R> {
        Reply::Close(error.to_string())
    }
}

/// The reservations of one request.
#[derive(Debug, Default)]
pub(crate) struct RequestMemory {
    frame: Option<Reservation>,
    request: SizedReservation,
    records: SizedReservation,
    response: SizedReservation,
    /// The part of the response's reservation that the handler has used.
    response_bytes: usize,
}

#[derive(Debug, Default)]
struct SizedReservation {
    reservation: Option<Reservation>,
    bytes: usize,
}

impl SizedReservation {
    fn new(reservation: Reservation, bytes: usize) -> SizedReservation {
        SizedReservation {
            reservation: Some(reservation),
            bytes,
        }
    }
}

impl RequestMemory {
    pub fn new(frame: Option<Reservation>) -> RequestMemory {
        RequestMemory {
            frame,
            ..RequestMemory::default()
        }
    }
}

impl RequestContext {
    /// Counts the refusal. It is logged when the connection closes.
    fn refuse(&self, error: MemoryError) -> MemoryError {
        self.broker.metrics.refusals.add(match error {
            MemoryError::RequestTooLarge { .. } => Limit::RequestSize,
            MemoryError::ResponseTooLarge { .. } => Limit::ResponseSize,
            MemoryError::Overloaded => Limit::WaitingResponses,
        });
        error
    }

    /// Reserves the request's cost, waiting if necessary.
    pub(crate) async fn admit(&self, api: ApiKey, shape: &MessageShape) -> Result<(), MemoryError> {
        let pools = &self.broker.memory;
        let bytes = request_cost(api, shape);
        let limit = pools.plan.max_request_bytes();
        if bytes > limit {
            return Err(self.refuse(MemoryError::RequestTooLarge { api, bytes, limit }));
        }
        if bytes > UNRESERVED_BYTES {
            let reservation = pools
                .for_api(api as i16)
                .requests
                .reserve(&self.memory_holder, bytes)
                .await;
            self.memory.lock().request = SizedReservation::new(reservation, bytes);
        }
        Ok(())
    }

    /// Drops the request and releases its memory. A handler must call this before it waits for
    /// other clients, and must have copied what it still needs out of the frame.
    pub(crate) fn release_request<R>(&self, request: R) {
        drop(request);
        let mut memory = self.memory.lock();
        memory.frame = None;
        memory.request = SizedReservation::default();
    }

    /// Releases the memory from [`Self::reserve_response`], before a wait for other clients.
    pub(crate) fn release_response(&self) {
        let mut memory = self.memory.lock();
        memory.response = SizedReservation::default();
        memory.response_bytes = 0;
    }

    /// Reserves memory for the records of a Fetch response.
    pub(crate) async fn reserve_records(&self, bytes: usize) {
        let reservation = self
            .broker
            .memory
            .fetched_records
            .reserve(&self.memory_holder, bytes)
            .await;
        self.memory.lock().records = SizedReservation::new(reservation, bytes);
    }

    /// Releases the memory from [`Self::reserve_records`], so that the request may reserve again.
    pub(crate) fn release_records(&self) {
        self.memory.lock().records = SizedReservation::default();
    }

    /// Releases all but `bytes` of the memory for the records of a Fetch response.
    pub(crate) fn shrink_records(&self, bytes: usize) {
        let records = &mut self.memory.lock().records;
        if bytes < records.bytes
            && let Some(reservation) = &mut records.reservation
        {
            records.bytes = bytes;
            reservation.shrink_to(bytes);
        }
    }

    /// Reserves memory that the handler is about to allocate, in addition to earlier calls.
    pub(crate) async fn reserve_response(&self, bytes: usize) -> Result<(), MemoryError> {
        self.grow_response(bytes, 0).await
    }

    /// Accounts for an entry that the handler has built and is about to add to its response.
    pub(crate) async fn count_entry(&self, entry: &impl Encodable) -> Result<(), MemoryError> {
        let bytes = RESPONSE_EXPANSION * entry.compute_size(self.version).unwrap_or(0);
        self.grow_response(bytes, bytes).await
    }

    /// Adds `bytes` to the response's memory, of which `allocated_bytes` are already in use.
    pub(crate) async fn grow_response(
        &self,
        bytes: usize,
        allocated_bytes: usize,
    ) -> Result<(), MemoryError> {
        let pools = &self.broker.memory;
        let limit = pools.plan.max_response_bytes();
        let before = {
            let mut memory = self.memory.lock();
            let before = memory.response_bytes;
            memory.response_bytes += bytes;
            if memory.response_bytes > limit {
                return Err(self.refuse(MemoryError::ResponseTooLarge { limit }));
            }
            if memory.response_bytes <= memory.response.bytes.max(UNRESERVED_BYTES) {
                return Ok(());
            }
            memory.response = SizedReservation::default();
            before
        };

        // Doubling keeps the number of waits small for a response that grows entry by entry.
        let wanted = (before + bytes).max(2 * before);
        let _waiting = if pools.responses.is_available(&self.memory_holder, wanted) {
            None
        } else {
            Some(
                pools
                    .waiting_responses
                    .try_reserve(&self.memory_holder, before + allocated_bytes)
                    .map_err(|_| self.refuse(MemoryError::Overloaded))?,
            )
        };
        let reservation = pools.responses.reserve(&self.memory_holder, wanted).await;
        self.memory.lock().response = SizedReservation::new(reservation, wanted);
        Ok(())
    }

    /// Returns the reservations to hold until the encoded response has been sent. If they are
    /// smaller than the response, they are first replaced by one that covers it. This bounds the
    /// responses of handlers that reserve nothing themselves.
    pub(crate) async fn reservations_for(
        &self,
        frame_bytes: usize,
    ) -> Result<Vec<Reservation>, MemoryError> {
        let take = || std::mem::take(&mut *self.memory.lock());
        let mut memory = take();
        let reserved = memory.request.bytes + memory.records.bytes + memory.response.bytes;
        // A pipelined response must not wait, because the responses behind it could hold the memory
        // that it waits for. Its handler keeps it within the request's cost.
        let is_pipelined = crate::can_pipeline(self.api as i16);
        if frame_bytes > reserved + UNRESERVED_BYTES && !is_pipelined {
            drop(memory);
            self.grow_response(frame_bytes, frame_bytes).await?;
            memory = take();
        }
        let is_queued = is_pipelined && frame_bytes > UNRESERVED_PIPELINED_BYTES;
        let frame = memory.frame.filter(|_| is_queued);
        let held = [
            frame,
            memory.request.reservation,
            memory.response.reservation,
        ];
        let mut held = Vec::from_iter(held.into_iter().flatten());
        // Only the encoding is left, and the client decides how long it stays.
        for reservation in &mut held {
            reservation.shrink_to(frame_bytes);
        }
        held.extend(memory.records.reservation);
        Ok(held)
    }
}
