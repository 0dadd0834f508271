//! A continuous query's final result equals that of its `SELECT`, for random queries and data. `KLAMM_SQL_SEEDS` tries more.

use fastrand::Rng;

use super::rig::{Input, Rig};

const SEEDS: u64 = 60;
/// Records are out of order by less.
const GRACE: &str = "WITH (grace = '5 seconds')";
const CONDITIONS: [&str; 6] = [
    "n > 1",
    "k <> 'x'",
    "x IS NOT NULL",
    "n % 2 = 0 OR x < 1",
    "k IN ('x', 'y') OR k IS NULL",
    "x < n",
];
const WINDOWS: [&str; 3] = [
    "tumble(t, INTERVAL '4 seconds')",
    "tumble(t, '1500 milliseconds')",
    "hop(t, INTERVAL '5 seconds', INTERVAL '2 seconds')",
];

#[tokio::test]
async fn continuous_results_equal_those_of_the_select() {
    let seeds = std::env::var("KLAMM_SQL_SEEDS").map_or(SEEDS, |it| it.parse().unwrap());
    let mut with_rows = 0;
    for seed in 0..seeds {
        let mut random = Random(Rng::with_seed(seed));
        let (rig, (head, select)) = (Rig(random.records()), random.statement());
        let statement = format!("CREATE {head} AS {select}");
        let case = format!("seed {seed}: {statement}");
        let written = rig.continuously(&statement).await.expect(&case);
        assert_eq!(
            written.rows,
            rig.once(&select).await.expect(&case),
            "{case}"
        );
        assert_eq!(written.late, 0, "{case}");
        with_rows += written.rows.len().min(1) as u64;
    }
    assert!(with_rows > seeds * 3 / 4, "{with_rows}");
}

/// Each of its queries has the columns `k`, `n`, `x` and `t`, so any can read any other.
struct Random(Rng);

impl Random {
    fn pick(&mut self, choices: &[&'static str]) -> &'static str {
        self.0.choice(choices).unwrap()
    }

    fn records(&mut self) -> Vec<Input> {
        let record = |index: i64| {
            let k = self.pick(&[r#""x""#, r#""y""#, r#""z""#, r#""xx""#, r#""""#, "null"]);
            let n = self.pick(&["-3", "0", "1", "2", "2", "7", "null"]);
            let x = self.pick(&["-2.5", "-0.0", "0", "0.25", "1.5", "1e3", "null"]);
            let list = self.pick(&["[]", "[1]", "[2, null, 2]", "null"]);
            Input {
                topic: ["a", "b"][index as usize % 2],
                key: self.0.u8(..7).to_string(),
                value: (self.0.u8(..8) > 0)
                    .then(|| format!(r#"{{"k": {k}, "n": {n}, "x": {x}, "list": {list}}}"#)),
                timestamp: 100_000 + 500 * (index + self.0.i64(0..8)),
            }
        };
        (0..36).map(record).collect()
    }

    fn statement(&mut self) -> (String, String) {
        let with_grace = format!("{} out {GRACE}", self.pick(&["STREAM", "TABLE"]));
        let [one, other] = [(); 2].map(|()| self.unchanging());
        match self.0.u8(..8) {
            0 => ("STREAM out".into(), self.join(&one, "INNER", &other, "")),
            1 => {
                let window = self.pick(&WINDOWS);
                (
                    with_grace,
                    self.aggregate(&one, &format!("k, {window} AS t"), "GROUP BY 1, 2"),
                )
            }
            2 => {
                let interval = self.pick(&[
                    "AND r.t BETWEEN l.t AND l.t + INTERVAL '3 seconds'",
                    "AND l.t - INTERVAL '4 seconds' < r.t AND r.t + INTERVAL '1 second' <= l.t",
                ]);
                let kind = self.pick(&["INNER", "LEFT", "RIGHT", "FULL"]);
                (with_grace, self.join(&one, kind, &other, interval))
            }
            _ => ("TABLE out".into(), self.query(3)),
        }
    }

    fn scan(&mut self, function: &str) -> String {
        let (n, topic) = (
            self.pick(&["n", "n", "n * 2 - 1", "unnest(list)"]),
            self.pick(&["a", "b"]),
        );
        format!("SELECT k, _timestamp AS t, {n} AS n, x FROM {function}({topic}) AS s (k TEXT, n BIGINT, x DOUBLE, list BIGINT[])")
    }

    fn unchanging(&mut self) -> String {
        match (self.scan("records"), self.0.u8(..4)) {
            (scan, 0) => format!("SELECT * FROM ({scan}) s WHERE {}", self.pick(&CONDITIONS)),
            (scan, 1) => format!("{scan} UNION ALL {}", self.scan("records")),
            (scan, _) => scan,
        }
    }

    fn query(&mut self, depth: u8) -> String {
        if depth == 0 {
            let function = self.pick(&["records", "latest", "latest"]);
            return self.scan(function);
        }
        let inner = self.0.u8(..depth);
        let input = self.query(inner);
        match self.0.u8(..10) {
            0 => format!("SELECT * FROM ({input}) s WHERE {}", self.pick(&CONDITIONS)),
            1 => format!("SELECT DISTINCT upper(k) AS k, tumble(t, '1 hour') AS t, coalesce(n, 0) % 2 AS n, x FROM ({input}) s"),
            2 => format!("({input}) {} ({})", self.pick(&["UNION", "UNION ALL"]), self.query(0)),
            3 => self.aggregate(&input, "k, max(t) AS t", "GROUP BY k"),
            4 => self.aggregate(&input, "min(k) AS k, min(t) AS t", "GROUP BY s.x HAVING count(*) % 3 > 0"),
            5 => {
                let window = self.pick(&WINDOWS);
                self.aggregate(&input, &format!("max(k) AS k, {window} AS t"), "GROUP BY 2")
            }
            6 if inner == 0 => self.aggregate(&input, "max(k) AS k, min(t) AS t", ""),
            _ => {
                let (kind, other) = (self.pick(&["INNER", "LEFT", "RIGHT", "FULL"]), self.query(inner.min(1)));
                let condition = self.pick(&["", "AND l.n <= r.n", "AND l.x > 0"]);
                self.join(&input, kind, &other, condition)
            }
        }
    }

    fn aggregate(&mut self, input: &str, columns: &str, grouping: &str) -> String {
        let n = self.pick(&[
            "count(*)",
            "count(DISTINCT x)",
            "sum(n)",
            "sum(DISTINCT n)",
            "min(n)",
            "count(k) FILTER (WHERE n > 0)",
        ]);
        let x = self.pick(&[
            "sum(x)",
            "max(x)",
            "min(x)",
            "floor(avg(n) * 64) / 64",
            "floor(avg(CAST(x AS DECIMAL(12, 2)))::DOUBLE * 4)",
        ]);
        format!("SELECT {columns}, {n} AS n, {x} AS x FROM ({input}) s {grouping}")
    }

    fn join(&mut self, left: &str, kind: &str, right: &str, condition: &str) -> String {
        let keys = self.pick(&[
            "l.k = r.k",
            "l.k = r.k",
            "l.n + 1 = r.n",
            "l.x = r.x",
            "(l.k IS NOT DISTINCT FROM r.k)",
        ]);
        format!("SELECT l.k, coalesce(r.t, l.t) AS t, r.n, l.x FROM ({left}) l {kind} JOIN ({right}) r ON {keys} {condition}")
    }
}
