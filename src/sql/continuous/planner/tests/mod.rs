//! Tests without a broker. Those with one are in `tests/sql`.

mod continuous;
mod dialect;
mod language;
mod manual;
mod random;
mod results;
mod rig;
mod stored;
mod time;
mod trace;

#[track_caller]
fn assert_fails<T>(outcome: anyhow::Result<T>, reason: &str) {
    let message = outcome
        .err()
        .map(|it| klamm_sql_output::explain(it).to_string());
    assert!(
        message.as_ref().is_some_and(|it| it.contains(reason)),
        "expected {reason:?}, found {message:?}"
    );
}
