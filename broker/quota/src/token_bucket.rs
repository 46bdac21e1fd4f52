//! A token bucket, which allows a burst after an idle period and a steady rate otherwise (KIP-599).

use super::rate::QuotaWindows;

#[derive(Clone, Copy, Debug)]
pub struct TokenBucket {
    /// The available tokens. A negative balance is debt.
    balance: f64,
    refilled_ms: u64,
    /// The most recent refill rate, in tokens per second.
    limit: f64,
}

impl TokenBucket {
    /// Creates a full bucket.
    pub fn new(windows: QuotaWindows, limit: f64, now_ms: u64) -> TokenBucket {
        TokenBucket {
            balance: burst(windows, limit),
            refilled_ms: now_ms,
            limit,
        }
    }

    fn refill(&mut self, windows: QuotaWindows, limit: f64, now_ms: u64) {
        self.balance = self.balance_at(windows, limit, now_ms);
        self.refilled_ms = now_ms.max(self.refilled_ms);
        self.limit = limit;
    }

    fn balance_at(&self, windows: QuotaWindows, limit: f64, now_ms: u64) -> f64 {
        let seconds = now_ms.saturating_sub(self.refilled_ms) as f64 / 1_000.0;
        (self.balance + seconds * limit).min(burst(windows, limit))
    }

    /// Takes `amount` tokens. The balance may go negative, and the debt is then repaid by refills.
    pub fn take(&mut self, windows: QuotaWindows, limit: f64, amount: f64, now_ms: u64) {
        self.refill(windows, limit, now_ms);
        self.balance = (self.balance - amount).min(burst(windows, limit));
    }

    /// Returns the time until the debt is repaid, or 0 if there is none.
    pub fn debt_ms(&mut self, windows: QuotaWindows, limit: f64, now_ms: u64) -> u64 {
        self.refill(windows, limit, now_ms);
        if self.balance < 0.0 {
            (-self.balance / limit * 1_000.0).round() as u64
        } else {
            0
        }
    }

    /// Returns whether the bucket has refilled completely.
    pub fn is_full(&self, windows: QuotaWindows, now_ms: u64) -> bool {
        self.balance_at(windows, self.limit, now_ms) >= burst(windows, self.limit)
    }
}

fn burst(windows: QuotaWindows, limit: f64) -> f64 {
    windows.span_ms() as f64 / 1_000.0 * limit
}

#[cfg(test)]
mod tests {
    use super::*;

    const WINDOWS: QuotaWindows = QuotaWindows {
        count: 11,
        length_ms: 1_000,
    };

    #[test]
    fn usage_beyond_burst_becomes_debt() {
        let mut tokens = TokenBucket::new(WINDOWS, 2.0, 0);
        tokens.take(WINDOWS, 2.0, 22.0, 0);
        assert_eq!(tokens.debt_ms(WINDOWS, 2.0, 0), 0);
        tokens.take(WINDOWS, 2.0, 5.0, 0);
        assert_eq!(tokens.debt_ms(WINDOWS, 2.0, 0), 2_500);
        assert_eq!(tokens.debt_ms(WINDOWS, 2.0, 2_000), 500);
        assert_eq!(tokens.debt_ms(WINDOWS, 2.0, 2_500), 0);
    }

    #[test]
    fn balance_is_capped_at_burst() {
        let mut tokens = TokenBucket::new(WINDOWS, 1.0, 0);
        tokens.take(WINDOWS, 1.0, 11.0, 1_000_000);
        tokens.take(WINDOWS, 1.0, 1.0, 1_000_000);
        assert_eq!(tokens.debt_ms(WINDOWS, 1.0, 1_000_000), 1_000);
        // Lowering the limit shrinks the bucket.
        let mut tokens = TokenBucket::new(WINDOWS, 100.0, 0);
        tokens.take(WINDOWS, 1.0, 12.0, 0);
        assert_eq!(tokens.debt_ms(WINDOWS, 1.0, 0), 1_000);
    }

    #[test]
    fn bucket_is_not_full_until_debt_is_repaid() {
        let mut tokens = TokenBucket::new(WINDOWS, 1.0, 0);
        tokens.take(WINDOWS, 1.0, 1_000.0, 0);
        assert!(!tokens.is_full(WINDOWS, 999_000));
        assert!(tokens.is_full(WINDOWS, 1_000_000));
    }
}
