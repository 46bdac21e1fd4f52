//! Runs the work that untrusted input causes, and accounts for the memory of its results.
//!
//! Parsing, decompressing, encoding and rendering run as *jobs* in a pool that serves principals in
//! turn. A job is bounded by `millrace_schema::cost`, and longer work takes several jobs, so
//! the number of threads bounds the memory of work in progress. A result that outlives its job is
//! reserved in the pool of *converted data*.

use crate::auth::Caller;
use crate::error::{ApiError, Result};
use millrace_client::consumer::SharedPools;
use millrace_limits::{BudgetExhausted, Reservation};
use std::time::Duration;

/// A job starts no further record after this much work, so that other principals get their turn.
pub const JOB_UNITS: usize = 16 << 20;

/// Linear work on up to this much input is cheaper than a switch of threads.
const INLINE_BYTES: usize = 16 << 10;

const MEMORY_TIMEOUT: Duration = Duration::from_secs(30);

impl Caller {
    /// Runs a job in the caller's turn.
    pub async fn work<T: Send + 'static>(&self, job: impl FnOnce() -> T + Send + 'static) -> T {
        self.gateway.work.run(self.holder(), job).await.0
    }

    /// Like [`Caller::work`], for a job whose time is proportional to `bytes`.
    pub async fn linear_work<T: Send + 'static>(
        &self,
        bytes: usize,
        job: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        if bytes <= INLINE_BYTES {
            job()
        } else {
            self.work(job).await
        }
    }

    pub fn consumer_pools(&self) -> SharedPools {
        SharedPools {
            holder: self.holder().clone(),
            work: self.gateway.work.clone(),
            memory: self.gateway.pools.fetched_records.clone(),
        }
    }

    /// Reserves memory for data that a job has already produced, and that therefore cannot wait.
    pub fn hold_converted(&self, bytes: usize) -> Result<Reservation> {
        self.gateway
            .pools
            .converted_data
            .try_reserve(self.holder(), bytes)
            .map_err(out_of_memory)
    }

    /// Waits for the memory for data that a job is about to produce.
    pub async fn reserve_converted(&self, bytes: usize) -> Result<Reservation> {
        if let Ok(memory) = self.hold_converted(bytes) {
            return Ok(memory);
        }
        let memory = self
            .gateway
            .pools
            .converted_data
            .reserve(self.holder(), bytes);
        tokio::time::timeout(MEMORY_TIMEOUT, memory)
            .await
            .map_err(out_of_memory)
    }
}

fn out_of_memory(cause: impl std::fmt::Display) -> ApiError {
    ApiError::TooManyRequests(format!(
        "no memory is free for converting data ({cause}); retry later"
    ))
}

impl From<BudgetExhausted> for ApiError {
    fn from(error: BudgetExhausted) -> ApiError {
        ApiError::TooLarge(error.to_string())
    }
}
