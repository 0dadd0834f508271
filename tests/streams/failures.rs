//! Malformed records, and functions that panic.

use std::assert_matches;

use klamm::model::Offset;
use klamm::record::Header;
use klamm_streams::{Error, Topology};

use crate::app::{App, counts, in_time, pipe};
use crate::topics::{record, write};

fn refusing_zero() -> Topology {
    pipe(|it| counts(it.try_map_values(|number| number.checked_sub(1).ok_or("it is zero"))))
}

#[tokio::test]
async fn a_malformed_record_stops_the_instance_after_all_earlier_results() {
    for malformed in ["a=text", "a=0"] {
        let app = App::new(1).await;
        app.send(&["a=1", "a=1", malformed, "a=1"]).await;
        for _ in 0..2 {
            let error = app.failure(&refusing_zero()).await;
            assert_matches!(
                error,
                Error::Malformed {
                    offset: Offset(2),
                    ..
                },
                "{error}"
            );
            assert_eq!(app.read("out", 0).await, ["a=1", "a=2"], "{malformed}");
        }
    }
}

#[tokio::test]
async fn dead_letters_keep_their_headers_and_name_their_origin() {
    let app = App::new(1).await;
    let headers = [Header {
        key: "trace",
        value: Some(b"7"),
    }];
    write(
        &app.client,
        ["a=text", "a=0", "a=1"].map(|it| record("in", it).headers(&headers)),
    )
    .await;
    let status = app
        .process(&refusing_zero(), app.config().dead_letters("dead"), 3)
        .await;
    assert_eq!(status.counters.dead_letters, 2);
    app.expect(&["a=1 trace=7"]).await;

    let letters = app.read("dead", 2).await;
    assert!(letters[0].starts_with("a=text trace=7 "), "{letters:?}");
    for header in ["message=it is zero", "topic=in", "partition=0", "offset=1"] {
        assert!(
            letters[1].contains(&format!(" __streams.errors.{header}")),
            "{letters:?}"
        );
    }
}

#[tokio::test]
async fn a_corrected_application_continues_after_a_panic() {
    let app = App::new(1).await;
    app.send(&["a=0", "a=0", "a=0"]).await;
    let faulty = pipe(|it| counts(it).inspect(|_, count| assert_ne!(*count, 2)));
    assert_eq!(app.failure(&faulty).await, Error::Panicked);
    let _instance = app.start(&pipe(counts), app.config()).await;
    app.expect(&["a=1", "a=2", "a=3"]).await;
}

#[tokio::test]
async fn a_stop_does_not_hide_a_malformed_record() {
    let app = App::new(1).await;
    app.send(&["a=text"]).await;
    let instance = app.start(&pipe(counts), app.config()).await;
    let has_met_it = instance.wait_for(|it| matches!(it.error, Some(Error::Malformed { .. })));
    let status = in_time(has_met_it).await.unwrap();
    assert_eq!(instance.stop().await.err(), status.error);
}
