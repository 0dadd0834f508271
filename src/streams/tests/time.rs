//! Idle input, late records and wrong clocks.

use super::*;

fn per_minute(stream: Stream<String, u32>) -> Stream<Windowed<String>, u64> {
    stream
        .windows(Windows::tumbling(MINUTE))
        .final_results()
        .count("minutes")
        .updates()
}

#[test]
fn a_window_closes_without_further_input_also_after_a_repartition() {
    for mut pipe in [
        Pipe::new(per_minute),
        Pipe::new(|it| per_minute(it.repartition("moved"))),
    ] {
        pipe.send("a", 0, 50_000);
        assert!(pipe.wait(19 * SECOND).is_empty());
        assert_eq!(pipe.wait(SECOND), [1]);
        pipe.send("a", 0, 59_000);
        assert_eq!(pipe.driver.counters().late, 1);
    }
}

#[test]
fn idleness_closes_only_windows_that_have_records() {
    let mut pipe = Pipe::new(per_minute);
    pipe.send("a", 0, 0);
    assert_eq!(pipe.wait(600 * MINUTE), [1]);
    pipe.send("a", 0, 60_000);
    pipe.send("a", 0, 61_000);
    assert_eq!(pipe.send("a", 0, 120_000), [2]);
}

#[test]
fn idleness_closes_nothing_that_nobody_waits_for() {
    let mut updates = Pipe::new(|it| {
        it.windows(Windows::tumbling(MINUTE))
            .count("minutes")
            .updates()
    });
    updates.send("a", 0, 0);
    updates.wait(600 * MINUTE);
    assert_eq!(updates.send("a", 0, 1), [2]);

    let mut patient = Pipe::with(Config::new("test").idle_timeout(Duration::MAX), per_minute);
    patient.send("a", 0, 0);
    assert!(patient.wait(600 * MINUTE).is_empty());
}

#[test]
fn a_window_behind_a_filter_follows_the_time_of_the_input() {
    let mut pipe = Pipe::new(|it| per_minute(it.filter(|key, _| key == "error")));
    pipe.send("error", 0, 0);
    assert!(pipe.wait(9 * SECOND).is_empty());
    pipe.send("info", 0, 500_000);
    assert_eq!(pipe.wait(SECOND), [1]);
}

#[test]
fn a_window_waits_for_the_results_of_earlier_windows() {
    let mut pipe = Pipe::new(|it| {
        let minutes = it
            .windows(Windows::tumbling(MINUTE).grace(5 * MINUTE))
            .final_results()
            .count("minutes");
        let all = minutes.updates().key_by(|_, _| ());
        all.windows(Windows::tumbling(10 * MINUTE))
            .final_results()
            .reduce("sums", |a, b| a + b)
            .updates()
    });
    pipe.send("a", 0, 0);
    pipe.send("a", 0, 599_000);
    assert!(pipe.wait(MINUTE).is_empty());
    pipe.wait(5 * MINUTE);
    assert_eq!(pipe.wait(MINUTE), [2]);
}

#[test]
fn sessions_and_unmatched_records_come_without_further_input() {
    let mut sessions = Pipe::new(|it| {
        it.sessions(Sessions::with_gap(MINUTE))
            .final_results()
            .count("visits")
            .updates()
    });
    let mut unmatched = Pipe::new(|it| {
        it.left_join(
            "pairs",
            &it.filter(|_, _| false),
            JoinWindow::within(MINUTE),
        )
    });
    sessions.send("a", 7, 0);
    unmatched.send("a", 7, 0);
    assert!(sessions.wait(70 * SECOND).is_empty() && unmatched.wait(70 * SECOND).is_empty());
    assert_eq!(
        (sessions.wait(SECOND), unmatched.wait(SECOND)),
        (vec![1], vec![(7, None)])
    );
}

#[test]
fn a_timestamp_in_the_future_makes_nothing_late() {
    let mut pipe = Pipe::new(|it| per_minute(it.repartition("moved")));
    pipe.send("a", 0, 0);
    let in_microseconds = pipe.driver.wall_clock().0 * 1000;
    assert!(pipe.send("a", 0, in_microseconds).is_empty());
    assert!(pipe.wait(20 * SECOND).is_empty());
    pipe.send("a", 0, 1);
    assert_eq!(pipe.send("a", 0, 60_000), [2]);
    let counters = pipe.driver.counters();
    assert_eq!(
        (counters.records, counters.in_future, counters.late),
        (4, 1, 0)
    );
}

#[test]
fn a_window_closes_for_more_keys_than_one_step_takes() {
    let mut pipe = Pipe::new(|it| {
        per_minute(it.flat_map(|_, keys| (0..keys).map(|key| (key.to_string(), 0))))
    });
    pipe.send("a", 5000, 0);
    assert_eq!(pipe.send("a", 1, 60_000), [1; 5000]);
}

#[test]
fn records_from_the_future_dont_keep_a_window_open() {
    let mut pipe = Pipe::new(|it| per_minute(it.repartition("moved")));
    pipe.send("a", 0, 59_000);
    let tomorrow = pipe.driver.wall_clock().0 + 86_400_000;
    let results = (0..3).flat_map(|_| {
        pipe.send("b", 0, tomorrow);
        pipe.wait(5 * SECOND)
    });
    assert_eq!(Vec::from_iter(results), [1]);
}

#[test]
fn a_late_record_is_kept_as_it_was_read() {
    let config = Config::new("test").late_records("late");
    let add = |sum: &mut u32, value| {
        *sum += value;
        size_of_val(sum)
    };
    let mut pipe = Pipe::with(config, |numbers| {
        let totals = numbers.map(|_, value| (value % 2, value * 10)).combine(add);
        let windows = totals.windows(Windows::tumbling(SECOND));
        windows.count("counts").updates()
    });
    pipe.send("early", 1, 5000);
    let send = |driver: &mut TestDriver| {
        driver.send(&input(), "late", 3, 0)?;
        driver.send(&input(), "in time", 5, 5001)
    };
    pipe.driver.in_one_commit(send).unwrap();
    let kept = pipe
        .driver
        .read(&Topic::<String, u32>::new("late", Text, Json));
    let kept = Vec::from_iter(
        kept.unwrap()
            .into_iter()
            .map(|record| (record.key, record.value)),
    );
    assert_eq!(kept, [("late".into(), 3)]);
}
