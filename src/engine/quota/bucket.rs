//! Token buckets: a general one, and the one that enforces a client quota.
//!
//! A client is charged after the fact, and then waits until the debt is refilled. So a request of any size passes, and
//! in any time a client gets at most what its quota gives, plus the savings, plus one request.

use klamm_model::{QuotaKind, Uptime};

/// What a client saves while it is idle: a hundredth of 10 seconds.
const SAVED_MS: i64 = 100;
/// The same for partitions, which are created in bursts. It is Kafka's default.
const MUTATIONS_SAVED_MS: i64 = 11_000;
/// A client with a quota is served in portions of what the quota gives in this time.
const PORTION_MS: u64 = 100;
/// Produce requests are never refused, so their debt can grow faster than it is refilled. More than this is dropped.
const PRODUCE_DEBT_MS_MAX: i64 = 300_000;
/// The same for the time of requests.
const TIME_DEBT_MS_MAX: i64 = 10_000;
/// The nanoseconds in each second that are a thousandth of a percent.
const NANOS_PER_THOUSANDTH: u64 = 10_000;

/// A budget of tokens that is refilled at a rate. Tokens may be spent unless the budget is overdrawn. So the last
/// spender may exceed it, and the next one waits until the debt is refilled.
#[derive(Debug)]
pub struct TokenBucket {
    /// Tokens per second.
    rate: u64,
    /// The savings are at most what the rate gives in this time.
    saved_ms_max: i64,
    /// In thousandths of a token, so that each millisecond adds `rate` of them.
    left: i128,
    at: Uptime,
}

impl TokenBucket {
    /// Creates a bucket without savings.
    pub fn new(rate: u64, saved_ms_max: i64, now: Uptime) -> TokenBucket {
        TokenBucket {
            rate,
            saved_ms_max,
            left: 0,
            at: now,
        }
    }

    /// Tokens per second.
    pub fn rate(&self) -> u64 {
        self.rate
    }

    /// Debt is kept. Savings are kept up to the limit of the new rate.
    pub fn set_rate(&mut self, rate: u64, now: Uptime) {
        self.refill(now);
        self.rate = rate;
        self.refill(now);
    }

    /// Whether tokens may be spent. With a rate of 0, none may be.
    pub fn is_open(&mut self, now: Uptime) -> bool {
        self.refill(now);
        self.rate > 0 && self.left >= 0
    }

    /// When the bucket opens if nothing more is spent until then; `None` with a rate of 0.
    pub fn opens_at(&mut self, now: Uptime) -> Option<Uptime> {
        self.refill(now);
        let owed = u128::try_from(-self.left).unwrap_or(0);
        let ms = match self.rate {
            0 => return None,
            rate => owed.div_ceil(u128::from(rate)),
        };
        let ms = i64::try_from(ms).unwrap_or(i64::MAX);
        Some(now + ms)
    }

    /// Takes tokens, even if that overdraws the budget.
    pub fn spend(&mut self, tokens: u64) {
        self.left -= i128::from(tokens) * 1_000;
    }

    /// Returns tokens that were spent and not used.
    pub fn give_back(&mut self, tokens: u64) {
        self.left += i128::from(tokens) * 1_000;
    }

    /// What the rate gives in this time, in the unit of `left`.
    fn given_in(&self, ms: i64) -> i128 {
        i128::from(self.rate) * i128::from(ms)
    }

    /// Drops the debt that would take longer than this to refill.
    fn limit_debt(&mut self, ms: i64) {
        self.left = self.left.max(-self.given_in(ms));
    }

    /// Threads that share a bucket may report their times out of order.
    fn refill(&mut self, now: Uptime) {
        let passed_ms = (now - self.at).max(0);
        self.at = self.at.max(now);
        self.left += self.given_in(passed_ms);
        self.left = self.left.min(self.given_in(self.saved_ms_max));
    }
}

/// The use of a quota by all clients that share it. An amount is a number of bytes, partitions or connections, or of
/// nanoseconds for [`QuotaKind::RequestPercentage`].
#[derive(Debug)]
pub struct QuotaBucket {
    kind: QuotaKind,
    bucket: TokenBucket,
}

impl QuotaBucket {
    /// Creates a bucket with all the savings that it can have.
    pub fn new(kind: QuotaKind, thousandths: u64, now: Uptime) -> QuotaBucket {
        let saved_ms = match kind {
            QuotaKind::ControllerMutationRate => MUTATIONS_SAVED_MS,
            _ => SAVED_MS,
        };
        let mut bucket = TokenBucket::new(rate(kind, thousandths), saved_ms, now);
        bucket.left = bucket.given_in(saved_ms);
        QuotaBucket { kind, bucket }
    }

    /// A higher quota shortens the wait, and a lower one doesn't lengthen it.
    pub fn set_quota(&mut self, thousandths: u64, now: Uptime) {
        let rate = rate(self.kind, thousandths);
        if rate != self.bucket.rate {
            let wait_ms = self.wait_ms(now);
            self.bucket.set_rate(rate, now);
            self.bucket.limit_debt(wait_ms);
        }
    }

    /// Charges an amount, and returns how long its client has to wait: until this charge and all earlier ones are
    /// refilled. So clients that share the bucket take turns.
    pub fn charge(&mut self, amount: u64, now: Uptime) -> i64 {
        self.bucket.refill(now);
        self.bucket.spend(self.tokens(amount));
        match self.kind {
            QuotaKind::ProducerByteRate => self.bucket.limit_debt(PRODUCE_DEBT_MS_MAX),
            QuotaKind::RequestPercentage => self.bucket.limit_debt(TIME_DEBT_MS_MAX),
            _ => {}
        }
        self.wait_ms(now)
    }

    /// Takes back a charge.
    pub fn refund(&mut self, amount: u64) {
        self.bucket.give_back(self.tokens(amount));
    }

    /// The time until the debt is refilled; 0 without debt.
    pub fn wait_ms(&mut self, now: Uptime) -> i64 {
        self.bucket.opens_at(now).map_or(0, |at| at - now)
    }

    /// Whether it is the same as a new bucket, and so can be dropped.
    pub fn is_full(&mut self, now: Uptime) -> bool {
        self.bucket.refill(now);
        self.bucket.left >= self.bucket.given_in(self.bucket.saved_ms_max)
    }

    fn tokens(&self, amount: u64) -> u64 {
        match self.kind {
            QuotaKind::RequestPercentage => amount,
            _ => amount.saturating_mul(1_000),
        }
    }
}

/// The tokens per second of a quota. A token is a nanosecond, or a thousandth of the other amounts.
fn rate(kind: QuotaKind, thousandths: u64) -> u64 {
    match kind {
        QuotaKind::RequestPercentage => thousandths.saturating_mul(NANOS_PER_THOUSANDTH),
        _ => thousandths,
    }
}

/// How many bytes a client with this byte rate may send or get at once, unless a single request or batch is larger.
pub fn portion_bytes(thousandths: u64) -> usize {
    let bytes = thousandths / 1_000 * PORTION_MS / 1_000;
    usize::try_from(bytes).unwrap_or(usize::MAX).max(1)
}

#[cfg(test)]
mod tests {
    use klamm_model::QuotaKind::*;

    use super::*;

    const START: Uptime = Uptime(0);

    #[test]
    fn a_bucket_stays_closed_until_its_debt_is_refilled() {
        let mut bucket = TokenBucket::new(1_000, 1_000, Uptime(0));
        assert!(bucket.is_open(Uptime(0)));
        bucket.spend(3_500);
        assert_eq!(bucket.opens_at(Uptime(500)), Some(Uptime(3_500)));
        assert!(!bucket.is_open(Uptime(3_499)));
        assert!(bucket.is_open(Uptime(3_500)));
    }

    #[test]
    fn a_debt_is_refilled_at_the_new_rate_and_never_at_rate_0() {
        let mut bucket = TokenBucket::new(1_000, 1_000, Uptime(0));
        bucket.spend(10_000);
        bucket.set_rate(0, Uptime(1_000));
        assert_eq!(bucket.opens_at(Uptime(90_000)), None);
        assert!(!bucket.is_open(Uptime(90_000)));
        bucket.set_rate(9_000, Uptime(90_000));
        assert_eq!(bucket.opens_at(Uptime(90_000)), Some(Uptime(91_000)));
    }

    /// Clients that ask for `amount` whenever their wait is over, each with its own latency. Returns what all got in
    /// each millisecond of 30 seconds, and what each got in all.
    fn simulate(mut bucket: QuotaBucket, amount: u64, latencies: &[i64]) -> (Vec<u64>, Vec<u64>) {
        let mut by_ms = vec![0; 30_000];
        let mut by_client = vec![0; latencies.len()];
        let mut due = latencies.to_vec();
        loop {
            let client = (0..due.len()).min_by_key(|it| due[*it]).unwrap();
            let now = due[client];
            let Some(in_this_ms) = by_ms.get_mut(now as usize) else {
                return (by_ms, by_client);
            };
            *in_this_ms += amount;
            by_client[client] += amount;
            due[client] = now + bucket.charge(amount, Uptime(now)) + latencies[client];
        }
    }

    /// The sums of all periods of this length, in steps of 10 ms.
    fn sums(by_ms: &[u64], ms: usize) -> Vec<u64> {
        let steps = Vec::from_iter(by_ms.chunks(10).map(|it| it.iter().sum::<u64>()));
        Vec::from_iter(steps.windows(ms / 10).step_by(7).map(|it| it.iter().sum()))
    }

    #[test]
    fn the_mean_over_10_s_is_within_2_percent_and_no_second_has_twice_the_quota() {
        let portion = portion_bytes(1_000_000_000) as u64;
        // The kind, the quota in thousandths, the amount that it gives per second, and that of a request.
        for (kind, thousandths, per_second, amount, latencies) in [
            (ProducerByteRate, 1_000_000, 1_000, 70, &[0][..]),
            (ProducerByteRate, 1_000_000_000, 1_000_000, 120, &[0]),
            (
                ProducerByteRate,
                1_000_000_000,
                1_000_000,
                16_384,
                &[1, 5, 40],
            ),
            (ConsumerByteRate, 1_000_000_000, 1_000_000, portion, &[0]),
            (ConsumerByteRate, 1_000_000_000, 1_000_000, portion, &[90]),
            (RequestPercentage, 2_500, 25_000_000, 300_000, &[0, 3]),
            (ConnectionCreationRate, 20_000, 20, 1, &[2]),
        ] {
            let (by_ms, _) = simulate(
                QuotaBucket::new(kind, thousandths, START),
                amount,
                latencies,
            );
            for sum in sums(&by_ms, 10_000) {
                let error = sum.abs_diff(10 * per_second) as f64 / (10 * per_second) as f64;
                assert!(error <= 0.02, "{kind}, {amount} at a time: {sum}");
            }
            let worst = sums(&by_ms, 1_000).into_iter().max().unwrap();
            assert!(worst <= 2 * per_second, "{kind}, {amount}: {worst}");
        }
    }

    #[test]
    fn clients_of_one_bucket_get_equal_shares_whatever_their_latency() {
        let bucket = QuotaBucket::new(ConsumerByteRate, 1_000_000_000, START);
        let (_, shares) = simulate(bucket, 100_000, &[0, 1, 20, 80]);
        let (least, most) = (shares.iter().min().unwrap(), shares.iter().max().unwrap());
        assert!(most - least <= 300_000, "{shares:?}");
    }

    #[test]
    fn a_higher_quota_shortens_the_wait_and_a_lower_one_keeps_it() {
        let mut bucket = QuotaBucket::new(ConsumerByteRate, 1_000_000, START);
        assert_eq!(bucket.charge(8_100, START), 8_000);
        bucket.set_quota(4_000_000, START);
        assert_eq!(bucket.wait_ms(START), 2_000);
        bucket.set_quota(1_000, START);
        assert_eq!(bucket.wait_ms(START), 2_000);
        assert!(!bucket.is_full(Uptime(2_099)));
        assert!(bucket.is_full(Uptime(2_100)));
    }

    #[test]
    fn partitions_may_come_in_a_burst_and_their_rate_may_be_a_fraction() {
        let mut bucket = QuotaBucket::new(ControllerMutationRate, 500, START);
        assert_eq!(bucket.charge(5, START), 0);
        assert_eq!(bucket.charge(2, START), 3_000);
        bucket.refund(1);
        assert_eq!(bucket.wait_ms(START), 1_000);
    }

    #[test]
    fn extreme_quotas_and_amounts_overflow_nothing() {
        for kind in QuotaKind::ALL {
            let mut bucket = QuotaBucket::new(kind, u64::MAX, START);
            assert_eq!(bucket.charge(1 << 30, Uptime(1 << 50)), 0, "{kind}");
            bucket.set_quota(1, Uptime(1 << 50));
            assert!(bucket.charge(u64::MAX, Uptime(1 << 50)) > 0, "{kind}");
        }
        let mut bucket = QuotaBucket::new(ProducerByteRate, 1_000, START);
        assert_eq!(bucket.charge(1 << 30, START), PRODUCE_DEBT_MS_MAX);
        assert_eq!(portion_bytes(1_000), 1);
    }
}
