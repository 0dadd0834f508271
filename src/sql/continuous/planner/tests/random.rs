//! A continuous query's final result equals that of its `SELECT`, for random queries and data. `KLAMM_SQL_SEEDS` tries more.

use fastrand::Rng;

use super::rig::{Input, Rig};

const SEEDS: u64 = 200;
/// Records are out of order by less.
const GRACE: &str = "grace = '5 seconds'";
const CONDITIONS: [&str; 6] = [
    "n > 1",
    "k <> 'x'",
    "x IS NOT NULL",
    "n % 2 = 0 OR x < 1",
    "k IN ('x', 'y') OR k IS NULL",
    "x < n",
];
const WINDOWS: [&str; 5] = [
    "hop(t, '6s', '2s')",
    "session(t, INTERVAL '2 seconds')",
    "tumble(t, INTERVAL '4 seconds')",
    "tumble(t, '1500 milliseconds')",
    "hop(t, INTERVAL '5 seconds', INTERVAL '2 seconds')",
];
const TIES: &str = ", k, n, x + 0";
const BACKWARD_FRAMES: usize = 6;
const FRAMES: [&str; 10] = [
    "",
    "ROWS UNBOUNDED PRECEDING",
    "ROWS 2 PRECEDING",
    "ROWS BETWEEN 3 PRECEDING AND 1 PRECEDING",
    "ROWS BETWEEN UNBOUNDED PRECEDING AND 2 PRECEDING",
    "RANGE INTERVAL '3 seconds' PRECEDING",
    "RANGE BETWEEN INTERVAL '1 second' PRECEDING AND INTERVAL '2 seconds' FOLLOWING",
    "ROWS BETWEEN 1 PRECEDING AND 1 FOLLOWING",
    "ROWS BETWEEN 1 FOLLOWING AND 3 FOLLOWING",
    "ROWS BETWEEN UNBOUNDED PRECEDING AND 2 FOLLOWING",
];
const SUBQUERIES: [&str; 9] = [
    "n IN (SELECT n FROM (OTHER) r)",
    "n NOT IN (SELECT n FROM (OTHER) r WHERE x > 1)",
    "n NOT IN (SELECT n FROM (OTHER) r WHERE r.k = l.k)",
    "EXISTS (SELECT 1 FROM (OTHER) r WHERE r.k = l.k AND r.n > l.n)",
    "EXISTS (SELECT 1 FROM (OTHER) r WHERE n = 7)",
    "NOT EXISTS (SELECT 1 FROM (OTHER) r WHERE r.k = l.k)",
    "n = 2 OR EXISTS (SELECT 1 FROM (OTHER) r WHERE r.k = l.k)",
    "n > (SELECT avg(n) FROM (OTHER) r)",
    "n >= (SELECT count(*) FROM (OTHER) r WHERE r.k = l.k)",
];

#[tokio::test]
async fn continuous_results_equal_those_of_the_select() {
    let seeds = std::env::var("KLAMM_SQL_SEEDS").map_or(SEEDS, |it| it.parse().unwrap());
    let (mut with_rows, mut failed) = (0, Vec::new());
    for seed in 0..seeds {
        match tokio::spawn(compare(seed)).await {
            Ok(rows) => with_rows += u64::from(rows > 0),
            Err(_) => failed.push(seed),
        }
    }
    assert!(failed.is_empty(), "these seeds have failed: {failed:?}");
    assert!(with_rows > seeds * 3 / 4, "{with_rows}");
}

/// Returns the number of rows.
async fn compare(seed: u64) -> usize {
    let mut random = Random(Rng::with_seed(seed));
    let rig = Rig {
        inputs: random.records(),
        records_per_commit: random.0.usize(1..6).pow(2),
    };
    let ((kind, grace), select) = random.statement();
    let statement = format!(
        "CREATE {kind} out WITH (consistent = {}, {grace}) AS {select}",
        seed.is_multiple_of(4)
    );
    let case = format!("seed {seed}: {statement}");
    let expected = rig.once(&select).await.expect(&case);
    let written = rig.continuously(&statement).await.expect(&case);
    assert_eq!((&written.rows, written.late), (&expected, 0), "{case}");
    expected.len()
}

/// The records that it keeps are exactly what the result lacks.
#[tokio::test]
async fn late_records_are_kept() {
    const NO_GRACE: &str = "grace = '0s', late_records = 'late'";
    let mut with_late_records = 0;
    for seed in 0..SEEDS / 4 {
        let mut random = Random(Rng::with_seed(seed));
        let mut rig = Rig {
            inputs: random.records(),
            records_per_commit: random.0.usize(1..6).pow(2),
        };
        for (index, input) in rig.inputs.iter_mut().enumerate() {
            input.key = index.to_string();
        }
        let rows = random.unchanging();
        let select = match seed % 3 {
            0 => random.aggregate(&rows, "k, tumble(t, '1s') AS t", "GROUP BY 1, 2"),
            1 => random.aggregate(&rows, "k, session(t, '1s') AS t", "GROUP BY 1, 2"),
            _ => random.over(&rows, "t", &FRAMES[..BACKWARD_FRAMES]),
        };
        let is_consistent = seed.is_multiple_of(4);
        let statement = format!(
            "CREATE STREAM out WITH (consistent = {is_consistent}, {NO_GRACE}) AS {select}"
        );
        let case = format!("seed {seed}: {statement}");
        let written = rig.continuously(&statement).await.expect(&case);
        let all = rig.inputs.len();
        rig.inputs
            .retain(|input| !written.late_keys.contains(&input.key));
        assert_eq!(all - rig.inputs.len(), written.late_keys.len(), "{case}");
        assert_eq!(
            written.rows,
            rig.once(&select).await.expect(&case),
            "{case}"
        );
        with_late_records += u64::from(written.late > 0);
    }
    assert!(with_late_records > SEEDS / 8, "{with_late_records}");
}

/// Each of its queries has the columns `k`, `n`, `x` and `t`, so any can read any other.
struct Random(Rng);

impl Random {
    fn pick(&mut self, choices: &[&'static str]) -> &'static str {
        self.0.choice(choices).unwrap()
    }

    fn records(&mut self) -> Vec<Input> {
        // With the longer unit, many records have the same time.
        let unit = self.0.choice([500, 500, 4000]).unwrap();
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
                timestamp: 100_000 + 500 * (index + self.0.i64(0..8)) / unit * unit,
            }
        };
        (0..36).map(record).collect()
    }

    /// Its kind and its grace, and its `SELECT`.
    fn statement(&mut self) -> ((&'static str, &'static str), String) {
        let with_grace = (self.pick(&["STREAM", "TABLE"]), GRACE);
        let [one, other] = [(); 2].map(|()| self.unchanging());
        match self.0.u8(..21) {
            0 => (("STREAM", ""), self.join(&one, "INNER", &other, "")),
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
            3 => (with_grace, self.over(&one, "t", &FRAMES[..BACKWARD_FRAMES])),
            4 => (with_grace, self.top(&one, "t")),
            5 => (
                with_grace,
                self.as_of(&one, &other, &[">=", ">"], "NULL::BIGINT"),
            ),
            6 => (
                with_grace,
                format!(
                    "SELECT * FROM ({one}) l WHERE {} EXISTS (SELECT 1 FROM ({other}) r WHERE l.k = r.k AND r.t BETWEEN l.t AND l.t + INTERVAL '3 seconds')",
                    self.pick(&["", "NOT"])
                ),
            ),
            7..=9 => {
                let counts = format!(
                    "SELECT k, max(t) AS t, count(*) AS n, x FROM ({one} UNION ALL {other}) s GROUP BY k, x"
                );
                let rank = self.pick(&["row_number", "rank", "dense_rank"]);
                let (partition, order) = (
                    self.pick(&["", "", "PARTITION BY k", "PARTITION BY n"]),
                    self.pick(&["DESC", "DESC", "ASC"]),
                );
                let ties = if rank == "row_number" { ", k, x" } else { "" };
                (
                    ("TABLE", ""),
                    format!(
                        "SELECT * FROM ({counts}) s QUALIFY {rank}() OVER ({partition} ORDER BY n {order}{ties}) <= {}",
                        self.0.u8(1..4)
                    ),
                )
            }
            10 | 11 => {
                let session = "n > 1 AS is_large, session(CASE WHEN k <> 'z' THEN t END, INTERVAL '2 seconds') AS t";
                (
                    ("TABLE", ""),
                    self.aggregate(
                        &format!("{one} UNION ALL {other}"),
                        session,
                        "GROUP BY 1, 2",
                    ),
                )
            }
            12 | 13 => {
                let (rank, ties) = self
                    .0
                    .choice([
                        ("row_number", TIES),
                        ("rank", ", n"),
                        ("dense_rank", ", n DESC"),
                    ])
                    .unwrap();
                let first = format!(
                    "{rank}() OVER (PARTITION BY k ORDER BY t{ties}) <= {}",
                    self.pick(&["1", "1", "2"])
                );
                (
                    ("STREAM", GRACE),
                    format!("SELECT * FROM ({one}) s QUALIFY {first}"),
                )
            }
            _ => (("TABLE", ""), self.query(3)),
        }
    }

    fn scan(&mut self, function: &str) -> String {
        let (n, topic) = (
            self.pick(&["n", "n", "n * 2 - 1", "unnest(list)"]),
            self.pick(&["a", "b"]),
        );
        format!(
            "SELECT k, _timestamp AS t, {n} AS n, x FROM {function}({topic}) AS s (k TEXT, n BIGINT, x DOUBLE, list BIGINT[])"
        )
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
        let order = self.pick(&["t", "t DESC", "t NULLS FIRST"]);
        match self.0.u8(..22) {
            0 => format!("SELECT * FROM ({input}) s WHERE {}", self.pick(&CONDITIONS)),
            1 => format!(
                "SELECT DISTINCT upper(k) AS k, tumble(t, '1 hour') AS t, coalesce(n, 0) % 2 AS n, x FROM ({input}) s"
            ),
            2 => format!(
                "({input}) {} ({})",
                self.pick(&["UNION", "UNION ALL", "EXCEPT"]),
                self.query(0)
            ),
            3 => self.aggregate(&input, "k, max(t) AS t", "GROUP BY k"),
            4 => self.aggregate(
                &input,
                "min(k) AS k, min(t) AS t",
                "GROUP BY s.x HAVING count(*) % 3 > 0",
            ),
            5 => {
                let window = self.pick(&WINDOWS);
                self.aggregate(&input, &format!("max(k) AS k, {window} AS t"), "GROUP BY 2")
            }
            6 => self.aggregate(&input, "max(k) AS k, min(t) AS t", ""),
            7..=9 => self.over(&input, order, &FRAMES),
            10 | 11 => self.top(&input, order),
            12 => {
                let versions = format!(
                    "SELECT k, t, max(n) AS n FROM ({}) s GROUP BY k, t",
                    self.query(0)
                );
                self.as_of(&input, &versions, &[">=", ">", "<=", "<"], "r.n")
            }
            15 => format!(
                "SELECT DISTINCT ON (k) k, t, n, x FROM ({input}) s ORDER BY k, {order}, n, x + 0"
            ),
            16 => {
                let partition = self.pick(&["", "PARTITION BY k", "PARTITION BY k, n > 1"]);
                format!(
                    "SELECT k, t, n + count(*) OVER ({partition}) AS n, sum(x) OVER ({partition}) AS x FROM ({input}) s"
                )
            }
            17 => format!(
                "SELECT k, max(t) AS t, sum(n) - (SELECT sum(n) FROM ({input}) s) AS n, max(x) AS x FROM ({input}) s GROUP BY k"
            ),
            18 => format!(
                "SELECT v.k, s.t, v.n, s.x FROM ({input}) s {} JOIN (VALUES ('x', 1), ('x', 2), (NULL, 3), ('y', NULL)) v (k, n) ON {}",
                self.pick(&["INNER", "LEFT"]),
                self.pick(&["s.k = v.k", "s.n < v.n", "s.k = v.k AND s.n = v.n"])
            ),
            13 | 14 => {
                let condition = self.pick(&SUBQUERIES).replace("OTHER", &self.query(0));
                format!("SELECT * FROM ({input}) l WHERE {condition}")
            }
            _ => {
                let (kind, other) = (
                    self.pick(&["INNER", "LEFT", "RIGHT", "FULL"]),
                    self.query(inner.min(1)),
                );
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
            "first_value(n ORDER BY t DESC, n)",
            "last_value(n ORDER BY k, n) FILTER (WHERE n < 7)",
            "array_element(array_agg(n ORDER BY t, n DESC), 2)",
            "length(string_agg(DISTINCT k, '-'))::BIGINT",
            "count(k) FILTER (WHERE n > 0)",
        ]);
        let x = self.pick(&[
            "sum(x)",
            "max(x)",
            "min(x)",
            "median(x)",
            "floor(percentile_cont(0.75) WITHIN GROUP (ORDER BY n) * 8)",
            "floor(var_pop(n) * 8 + 0.00137)",
            "floor(stddev(x) + 0.00137)",
            "floor(avg(n) * 64) / 64",
            "floor(avg(CAST(x AS DECIMAL(12, 2)))::DOUBLE * 4)",
        ]);
        format!("SELECT {columns}, {n} AS n, {x} AS x FROM ({input}) s {grouping}")
    }

    /// Rows that tie are equal, so their order doesn't show.
    fn over(&mut self, input: &str, order: &str, frames: &[&'static str]) -> String {
        let (partition, frame) = (self.pick(&["", "PARTITION BY k"]), self.pick(frames));
        let (ties, n) = match frame.starts_with("ROWS") {
            true if frames.len() > BACKWARD_FRAMES && self.0.u8(..4) == 0 => (TIES, "lead(n, 2)"),
            true => (
                TIES,
                self.pick(&[
                    "row_number()",
                    "lag(n)",
                    "lag(n, 3, 9)",
                    "first_value(n)",
                    "last_value(n)",
                    "sum(n)",
                ]),
            ),
            false => (
                "",
                self.pick(&["rank()", "dense_rank()", "count(k)", "sum(n)", "min(n)"]),
            ),
        };
        let x = self.pick(&[
            "sum(x)",
            "max(x)",
            "min(x)",
            "floor(avg(n) FILTER (WHERE n > 0)",
        ]);
        let (window, end) = (
            format!("OVER ({partition} ORDER BY {order}{ties} {frame})"),
            if x.starts_with("floor") { "* 8)" } else { "" },
        );
        format!(
            "SELECT k, t, CAST({n} {window} AS BIGINT) AS n, {x} {window} {end} AS x FROM ({input}) s"
        )
    }

    fn top(&mut self, input: &str, order: &str) -> String {
        let (rank, ties) = match self.0.u8(..4) {
            0 => {
                return format!(
                    "SELECT * FROM ({input}) s ORDER BY {order}{TIES} LIMIT 5 OFFSET {}",
                    self.0.u8(..2)
                );
            }
            1 => (self.pick(&["rank", "dense_rank"]), ""),
            _ => ("row_number", TIES),
        };
        let ranked = format!(
            "SELECT *, {rank}() OVER (PARTITION BY n > 1 ORDER BY {order}{ties}) AS place FROM ({input}) s"
        );
        format!(
            "SELECT k, t, n + place::BIGINT AS n, x FROM ({ranked}) s WHERE place {}",
            self.pick(&["= 1", "<= 3", "< 3"])
        )
    }

    fn as_of(&mut self, left: &str, right: &str, operators: &[&'static str], n: &str) -> String {
        let operator = self.pick(operators);
        format!(
            "SELECT l.k, r.t, {n} AS n, l.x FROM ({left}) l ASOF JOIN ({right}) r MATCH_CONDITION (l.t {operator} r.t) ON l.k = r.k"
        )
    }

    fn join(&mut self, left: &str, kind: &str, right: &str, condition: &str) -> String {
        let keys = self.pick(&[
            "l.k = r.k",
            "l.k = r.k",
            "l.n + 1 = r.n",
            "l.x = r.x",
            "(l.k IS NOT DISTINCT FROM r.k)",
        ]);
        format!(
            "SELECT l.k, coalesce(r.t, l.t) AS t, r.n, l.x FROM ({left}) l {kind} JOIN ({right}) r ON {keys} {condition}"
        )
    }
}
