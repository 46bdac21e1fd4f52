//! A per-second rate over sliding windows, equivalent to Kafka's `Rate` over a `SampledStat`.

/// The windows over which a rate is measured (`quota.window.num`, `quota.window.size.seconds`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QuotaWindows {
    /// At least 1.
    pub count: u32,
    /// At least 1.
    pub length_ms: u64,
}

impl QuotaWindows {
    pub fn new(count: i32, seconds: i32) -> QuotaWindows {
        QuotaWindows {
            count: u32::try_from(count).unwrap_or(1).max(1),
            length_ms: u64::try_from(seconds).unwrap_or(1).max(1) * 1_000,
        }
    }

    /// Returns the total length of all windows.
    pub fn span_ms(self) -> u64 {
        self.length_ms.saturating_mul(self.count.into())
    }

    pub fn length_s(self) -> f64 {
        self.length_ms as f64 / 1_000.0
    }
}

/// Usage samples for the past windows and the current one: at most one more sample than there are
/// windows.
#[derive(Clone, Debug, Default)]
pub struct Rate {
    samples: Vec<Sample>,
    current: usize,
}

#[derive(Clone, Copy, Debug)]
struct Sample {
    start_ms: u64,
    last_ms: u64,
    amount: f64,
}

impl Sample {
    fn new(now_ms: u64) -> Sample {
        Sample {
            start_ms: now_ms,
            last_ms: now_ms,
            amount: 0.0,
        }
    }
}

impl Rate {
    /// Records usage. A negative amount is a refund.
    pub fn record(&mut self, windows: QuotaWindows, amount: f64, now_ms: u64) {
        if self.samples.is_empty() {
            self.samples.push(Sample::new(now_ms));
        }
        let start_ms = self.samples[self.current].start_ms;
        if now_ms.saturating_sub(start_ms) >= windows.length_ms {
            self.current = (self.current + 1) % (windows.count as usize + 1);
            match self.samples.get_mut(self.current) {
                Some(oldest) => *oldest = Sample::new(now_ms),
                None => self.samples.push(Sample::new(now_ms)),
            }
        }
        let sample = &mut self.samples[self.current];
        sample.amount += amount;
        sample.last_ms = now_ms;
    }

    /// Discards expired samples and returns the usage in the others.
    pub fn total(&mut self, windows: QuotaWindows, now_ms: u64) -> f64 {
        for sample in &mut self.samples {
            if now_ms.saturating_sub(sample.last_ms) >= windows.span_ms() {
                *sample = Sample::new(now_ms);
            }
        }
        self.samples.iter().map(|sample| sample.amount).sum()
    }

    /// Returns the rate per second and the period it was measured over, in milliseconds. A new rate
    /// is measured over all windows but one, as if there had been no earlier usage.
    pub fn measure(&mut self, windows: QuotaWindows, now_ms: u64) -> (f64, u64) {
        let total = self.total(windows, now_ms);
        let oldest = self.samples.iter().map(|sample| sample.start_ms).min();
        let elapsed_ms = now_ms.saturating_sub(oldest.unwrap_or(now_ms));
        let full_windows = elapsed_ms / windows.length_ms;
        let min_windows = u64::from(windows.count) - 1;
        let missing_ms = min_windows.saturating_sub(full_windows) * windows.length_ms;
        let period_ms = (elapsed_ms + missing_ms).max(1);
        (total / (period_ms as f64 / 1_000.0), period_ms)
    }

    /// Returns how long the client must pause for its rate to fall to `limit`, or 0 if it is within
    /// the limit. As in Kafka, the rate is assumed to fall as if the measured period grew.
    pub fn excess_ms(&mut self, windows: QuotaWindows, limit: f64, now_ms: u64) -> u64 {
        let (rate, period_ms) = self.measure(windows, now_ms);
        if rate > limit {
            ((rate - limit) / limit * period_ms as f64).round() as u64
        } else {
            0
        }
    }

    /// Returns whether all samples have expired.
    pub fn is_expired(&self, windows: QuotaWindows, now_ms: u64) -> bool {
        self.samples
            .iter()
            .all(|sample| now_ms.saturating_sub(sample.last_ms) >= windows.span_ms())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const WINDOWS: QuotaWindows = QuotaWindows {
        count: 11,
        length_ms: 1_000,
    };

    #[test]
    fn new_rate_is_measured_over_all_windows_but_one() {
        let mut rate = Rate::default();
        rate.record(WINDOWS, 100.0, 5_000);
        assert_eq!(rate.measure(WINDOWS, 5_000), (10.0, 10_000));
        assert_eq!(rate.excess_ms(WINDOWS, 10.0, 5_000), 0);
        // 100 in 10 s is 10 per second. At 5 per second it would have taken 20 s.
        assert_eq!(rate.excess_ms(WINDOWS, 5.0, 5_000), 10_000);
    }

    #[test]
    fn expired_samples_do_not_count() {
        let mut rate = Rate::default();
        rate.record(WINDOWS, 100.0, 0);
        assert!(!rate.is_expired(WINDOWS, 10_999));
        assert!(rate.is_expired(WINDOWS, 11_000));
        assert_eq!(rate.measure(WINDOWS, 11_000), (0.0, 10_000));
    }

    #[test]
    fn refunds_do_not_count() {
        let mut rate = Rate::default();
        rate.record(WINDOWS, 100.0, 10);
        rate.record(WINDOWS, -100.0, 20);
        assert_eq!(rate.measure(WINDOWS, 20).0, 0.0);
    }

    #[test]
    fn one_window_is_measured_too() {
        let windows = QuotaWindows::new(1, 1);
        let mut rate = Rate::default();
        rate.record(windows, 10.0, 0);
        rate.record(windows, 10.0, 500);
        assert_eq!(rate.measure(windows, 500), (40.0, 500));
    }

    proptest! {
        /// A client that obeys its throttle times stays near the limit. As in Kafka, a client that
        /// returns after all windows have expired may again use ten seconds' worth at once, so
        /// using 21 seconds' worth causes a wait of 11 s.
        #[test]
        fn client_obeying_throttle_stays_near_limit(
            limit in 1_000.0_f64..100_000.0,
            charges in prop::collection::vec((1.0_f64..20_000.0, 0_u64..2_000), 50..200),
        ) {
            let mut rate = Rate::default();
            let mut now_ms = 0;
            let mut total = 0.0;
            let largest = charges.iter().map(|(amount, _)| *amount).fold(0.0, f64::max);
            for (amount, pause_ms) in charges {
                rate.record(WINDOWS, amount, now_ms);
                total += amount;
                now_ms += rate.excess_ms(WINDOWS, limit, now_ms);
                now_ms += pause_ms;
                let allowed = limit * 2.0 * (now_ms as f64 / 1_000.0 + 11.0) + largest;
                prop_assert!(total <= allowed, "{total} in {now_ms} ms at {limit}");
            }
        }

        #[test]
        fn samples_are_bounded(
            steps in prop::collection::vec((0_u64..30_000, -10.0_f64..1e9), 0..200),
            count in 1_i32..20,
        ) {
            let windows = QuotaWindows::new(count, 1);
            let mut rate = Rate::default();
            let mut now_ms = 0;
            for (step, amount) in steps {
                now_ms += step;
                rate.record(windows, amount, now_ms);
                prop_assert!(rate.samples.len() <= count as usize + 1);
                let (_, period_ms) = rate.measure(windows, now_ms);
                prop_assert!(period_ms >= 1);
            }
        }
    }
}
