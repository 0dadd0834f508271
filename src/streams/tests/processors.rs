//! State and timers.

use super::*;

/// Emits the sum of a key's values a second after the last one.
struct Debounce(fn(&Scope<Debounce>) -> Timer);

impl Processor for Debounce {
    type Key = String;
    type Input = u32;
    type State = (u32, Timer);
    type Output = u32;

    fn process(&self, value: u32, scope: &mut Scope<Self>) {
        let timer = self.0(scope);
        let (sum, earlier) = scope.state.unwrap_or((0, timer));
        scope.state = Some((sum + value, timer));
        scope.cancel_timer(earlier);
        scope.set_timer(timer);
    }

    fn on_timer(&self, timer: Timer, scope: &mut Scope<Self>) {
        let (sum, expected) = scope.state.take().unwrap();
        assert_eq!(timer, expected);
        scope.emit(sum);
    }
}

#[test]
fn timers_of_event_time_fire_in_order_before_the_record_that_passes_them() {
    let mut pipe = Pipe::new(|it| it.process("sums", Debounce(|scope| scope.after(SECOND))));
    for (key, value, timestamp) in [("a", 1, 0), ("b", 10, 500), ("a", 2, 999), ("c", 100, 1499)] {
        assert!(pipe.send(key, value, timestamp).is_empty());
    }
    assert_eq!(pipe.send("a", 4, 1999), [10, 3]);
    assert_eq!(pipe.wait(MINUTE), [100, 4]);
}

#[test]
fn timers_of_the_wall_clock_ignore_event_time_and_the_state_can_be_queried() {
    let mut sums = None;
    let mut pipe = Pipe::new(|it| {
        let debounce = Debounce(|scope| Timer::WallClock(Timestamp(scope.wall_clock().0 + 1000)));
        let (results, view) = it.process_with_view("sums", debounce);
        sums = Some(view);
        results
    });
    let sums = sums.unwrap();
    pipe.send("a", 1, 0);
    assert!(pipe.send("a", 2, 900_000).is_empty() && pipe.wait(SECOND / 2).is_empty());
    assert_eq!(pipe.driver.get(&sums, "a").unwrap().unwrap().0, 3);
    assert_eq!(pipe.wait(SECOND / 2), [3]);
    assert_eq!(pipe.driver.entries(&sums).unwrap(), []);
}

#[test]
fn a_pause_can_leave_event_time_where_it_is() {
    let config = Config::new("test").wait_for_idle_partitions();
    let mut pipe = Pipe::with(config, |stream| {
        stream.process("sums", Debounce(|scope| scope.after(SECOND)))
    });
    let now = pipe.driver.wall_clock().0;
    assert!(pipe.send("a", 1, now).is_empty() && pipe.wait(MINUTE).is_empty());
    assert_eq!(pipe.send("b", 2, now + 1000), [1]);
}

#[test]
fn the_idle_timeout_can_wait_for_current_records() {
    let config = Config::new("test").idle_only_when_live(2 * MINUTE);
    let mut pipe = Pipe::with(config, |it| {
        it.process("sums", Debounce(|scope| scope.after(SECOND)))
    });
    assert!(pipe.send("a", 1, 0).is_empty() && pipe.wait(MINUTE).is_empty());
    assert_eq!(pipe.send("a", 2, pipe.driver.wall_clock().0), [1]);
    assert_eq!(pipe.wait(MINUTE), [2]);
}
