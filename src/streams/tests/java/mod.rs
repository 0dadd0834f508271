//! Compares the operators with those of Kafka Streams, on the cases in `tests/streams/java`.
//!
//! Those files also record Kafka's results, so only the test that confirms them needs Java. `KLAMM_SEEDS=20` makes that one try
//! 20 inputs for each topology.

mod builder;
mod case;
mod run;

use crate::Counters;
use case::{Case, digest};
use run::Step;

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/streams/java");

#[test]
fn results_have_the_digests_of_kafka_streams() {
    let mut faults = Vec::new();
    for (case, recorded) in topologies(0) {
        let (steps, counters) = run::in_klamm(&case);
        assert_is_eventful(&case, &steps, counters);
        if digest_of(&case.compared(steps)) != recorded {
            faults.push(case.topology);
        }
    }
    assert!(
        faults.is_empty(),
        "the test with Java shows how these differ: {faults:#?}"
    );
}

#[test]
fn the_known_differences_are_as_described() {
    for (case, [kafka, klamm]) in differences() {
        assert_eq!(our_results(&case).join(" "), klamm, "{}", case.topology);
        assert_ne!(kafka, klamm);
    }
}

#[test]
#[ignore = "needs java and mvn, and downloads Kafka Streams"]
fn kafka_streams_gives_the_same_results() {
    let seeds = std::env::var("KLAMM_SEEDS").map_or(1, |it| it.parse().expect("a number"));
    let (random, known) = (Vec::from_iter((0..seeds).map(topologies)), differences());
    let cases = random.iter().flatten().map(|it| &it.0);
    let mut answers = run::in_kafka(cases.chain(known.iter().map(|it| &it.0))).into_iter();
    let mut faults = Vec::new();
    for (seed, cases) in random.iter().enumerate() {
        for (case, recorded) in cases {
            let kafka = case.compared(answers.next().unwrap());
            faults.extend(first_difference(case, &kafka).map(|it| format!("seed {seed} of {it}")));
            if seed == 0 && digest_of(&kafka) != *recorded {
                faults.push(format!(
                    "the line should be: {} {}",
                    digest_of(&kafka),
                    case.topology
                ));
            }
        }
    }
    for (case, [recorded, _]) in known {
        let kafka = case.compared(answers.next().unwrap()).join(" ");
        if kafka != recorded {
            faults.push(format!("{} gives {kafka}, not {recorded}", case.topology));
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

/// A case proves little without results, late records and missing partners.
fn assert_is_eventful(case: &Case, steps: &[Step], counters: Counters) {
    let results = Vec::from_iter(steps.iter().flat_map(|it| &it.results));
    let shows = |text| results.iter().any(|it| it.contains(text));
    let (topology, has) = (&case.topology, |word| case.has(word));
    assert!(results.len() >= 10, "{topology}");
    let timed = ["windows", "sessions", "join", "left_join", "outer_join"];
    if timed.into_iter().any(has) && !has("+eventually") {
        assert!(counters.late > 0, "{topology}");
    }
    assert!(!has("+drops") || counters.without_key > 0, "{topology}");
    assert!(
        !topology.contains("left_join") || shows("&null"),
        "{topology}"
    );
    assert!(
        !topology.contains("outer_join") || shows("null&"),
        "{topology}"
    );
}

fn our_results(case: &Case) -> Vec<String> {
    case.compared(run::in_klamm(case).0)
}

fn first_difference(case: &Case, kafka: &[String]) -> Option<String> {
    let klamm = our_results(case);
    let at = (0..kafka.len()).find(|at| kafka[*at] != klamm[*at])?;
    let input = case.records[at.saturating_sub(15)..=at].join(", ");
    let (topology, kafka, klamm) = (&case.topology, &kafka[at], &klamm[at]);
    Some(format!(
        "{topology}\n  input: … {input}\n  Kafka: {kafka}\n  Klamm: {klamm}"
    ))
}

fn digest_of(results: &[String]) -> String {
    format!("{:08x}", digest(&results.concat()) >> 32)
}

/// Each with the digest of Kafka's results for the seed 0.
fn topologies(seed: u64) -> Vec<(Case, String)> {
    Vec::from_iter(lines_of("topologies.txt").iter().map(|line| {
        let (digest, topology) = line.split_once(' ').unwrap();
        (Case::random(topology, seed), digest.into())
    }))
}

/// Each with Kafka's results and ours.
fn differences() -> Vec<(Case, [String; 2])> {
    Vec::from_iter(lines_of("differences.txt").chunks(4).map(|lines| {
        let [input, kafka, klamm] = [1, 2, 3].map(|at| lines[at].split_once(": ").unwrap().1);
        let case = Case {
            topology: format!("{} +defaults", lines[0]),
            records: input.split(", ").map(String::from).collect(),
        };
        (case, [kafka.into(), klamm.into()])
    }))
}

fn lines_of(file: &str) -> Vec<String> {
    let text = std::fs::read_to_string(format!("{FOLDER}/{file}")).unwrap();
    let is_content = |line: &&str| !line.is_empty() && !line.starts_with('#');
    text.lines().filter(is_content).map(String::from).collect()
}
