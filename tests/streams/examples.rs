//! The examples' scripts, which check their own results.

use std::process::Command;

use klamm_harness::binary;

fn run(example: &str) {
    let output = Command::new(format!(
        "{}/examples/{example}/run",
        env!("CARGO_MANIFEST_DIR")
    ))
    .env("KLAMM", binary::path())
    .env("KLAMM_EXAMPLES", binary::built().with_file_name("examples"))
    .output()
    .unwrap();
    println!(
        "{}",
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat())
    );
    assert!(output.status.success());
}

#[test]
#[ignore = "needs `cargo build -p klamm-streams --examples`"]
fn the_fraud_detector_flags_the_stolen_cards() {
    run("fraud");
}

#[test]
#[ignore = "needs `cargo build -p klamm-streams --examples`"]
fn the_shop_charges_each_order_once() {
    run("shop");
}
