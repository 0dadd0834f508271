//! Mistakes in topologies, and queries.

use super::*;

#[test]
fn mistakes_are_reported_at_the_start() {
    type Build = fn(&Topology, Stream<String, u32>);
    let cases: [(Build, &str); 5] = [
        (|topology, _| _ = topology.table(&input()), "reads in twice"),
        (
            |_, it| _ = (it.count("n"), it.count("n")),
            "two operators have the name n",
        ),
        (
            |_, it| _ = it.windows(Windows::tumbling(Duration::ZERO)),
            "must be positive",
        ),
        (
            |_, it| _ = it.windows(Windows::hopping(SECOND, MINUTE)),
            "can't advance by 60000 ms",
        ),
        (|_, it| _ = it.to_table().view(), "call materialize"),
    ];
    for (build, expected) in cases {
        let topology = Topology::new();
        build(&topology, topology.stream(&input()));
        let error = TestDriver::new(&topology, "test")
            .err()
            .unwrap()
            .to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn views_have_the_open_windows_and_sessions() {
    let topology = Topology::new();
    let stream = topology.stream(&input());
    let windows = stream
        .windows(Windows::tumbling(SECOND))
        .count("windows")
        .view();
    let sessions = stream
        .sessions(Sessions::with_gap(SECOND))
        .count("sessions")
        .view();
    let mut driver = TestDriver::new(&topology, "test").unwrap();
    for timestamp in [0, 5100, 5200] {
        driver.send(&input(), "a", 0, timestamp).unwrap();
    }
    let period = |start, end| Windowed::new("a".to_owned(), start, end);
    for (view, start, end) in [(windows, 5000, 6000), (sessions, 5100, 5200)] {
        assert_eq!(driver.entries(&view).unwrap(), [(period(start, end), 2)]);
        assert_eq!(driver.get(&view, period(start, end)).unwrap(), Some(2));
        assert_eq!(driver.get(&view, period(0, end)).unwrap(), None);
    }
}
