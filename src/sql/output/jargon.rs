//! Replaces the names of DataFusion and Arrow in a message by those of SQL.

use std::sync::LazyLock;

use regex::Regex;

/// Each pattern with its replacement, in the order in which they apply.
const REPLACEMENTS: &[(&str, &str)] = &[
    (
        r"(?s).*No function matches the given name and argument types '(\w+)\((.*?)\)'\. You might.*",
        "$1 doesn't take ($2): cast its arguments",
    ),
    (r"(?s)\.? This issue was likely caused by a bug.*", ""),
    (r"\.,Error during planning.*", ""),
    (
        r"(?s)Unsupported ast node in sqltorel: (\w+).*",
        "this kind of expression ($1)",
    ),
    (
        r"(?s)Physical plan does not support logical expression (InSubquery|SetComparison|Exists|ScalarSubquery).*",
        "a subquery in this place",
    ),
    (
        r"(?s)Physical plan does not support logical expression OuterReferenceColumn.*",
        "this use of an outer query's column: write a join, and for the first rows of each group QUALIFY row_number() OVER (…) <= n",
    ),
    (
        r"(?s)Dot access not supported.*",
        "parentheses before a dot: write customer.name, or value['name']",
    ),
    (
        r"^Arguments must be literals",
        "a series in FROM takes constants: for other bounds, write SELECT unnest(generate_series(…))",
    ),
    (r"While expanding wildcard, ", ""),
    (r" Did you mean '(check|as)_\w+'\?", ""),
    (
        r"(?s)(Physical plan does not support logical expression \w+|Unsupported data type).*?( for function \w+.*)?$",
        "$1$2",
    ),
    (
        r"Projections require unique expression names but the expression (.*?) at position.*",
        "a subquery has the column $1 twice: rename it with AS",
    ),
    (
        r"(Arrow|Cast|Compute|Execution|Internal|Invalid argument|Parser) error: |Error during planning: | \(DataType: [^ ]*( \d+\))?\)",
        "",
    ),
    (
        r"Cannot coerce arithmetic expression (.*) to valid types",
        "there is no operator $1",
    ),
    (r"\b__\w+\.", ""),
    (r"\b__(scalar|correlated)_sq_\d+", "the subquery"),
    (r#"\b(?:Utf8(?:View)?)\("(.*?)"\)"#, "'$1'"),
    (r"\b(?:U?Int|Float)\d+\((-?[\d.]+|NULL)\)", "$1"),
    (r"\b(Large)?Utf8(View)?\b", "TEXT"),
    (r"\bU?Int64(Array)?\b", "BIGINT"),
    (r"\bU?Int32(Array)?\b", "INTEGER"),
    (r"\bU?Int(16|8)(Array)?\b", "SMALLINT"),
    (r"\bBinary\b([,)]|$| [^o])", "BYTEA$1"),
    (r"\bBoolean\b", "BOOLEAN"),
    (r"\bcheck_(?:timestamp|timestamptz|time|interval)(\()", "$1"),
    (r"\bFloat64\b", "DOUBLE"),
    (r"\bFloat(32|16)\b", "REAL"),
    (r"\bDecimal\d+(Array)?", "DECIMAL"),
    (r"\bDate(32|64)\b", "DATE"),
    (r"\bTime(32|64)(\(\w+\))?", "TIME"),
    (r"\bTimestamp\([^)]*\)", "TIMESTAMP"),
    (r"\b(Interval|Duration)\(\w+\)", "INTERVAL"),
    (
        r"\bList\((?:non-null )?([A-Z]+(?:\(\d+, \d+\))?|\w+)[^()]*\)",
        "$1[]",
    ),
    (r"\bList\((\w+(?:\[\])+)\)", "$1[]"),
];

/// The message with types such as `BIGINT` instead of `Int64`, and without internal names.
pub fn without_jargon(message: &str) -> String {
    static PATTERNS: LazyLock<Vec<Regex>> = LazyLock::new(|| {
        REPLACEMENTS
            .iter()
            .map(|(pattern, _)| Regex::new(pattern).expect("the patterns are valid"))
            .collect()
    });
    let rules = PATTERNS.iter().zip(REPLACEMENTS);
    rules.fold(message.into(), |message, (pattern, (_, replacement))| {
        pattern.replace_all(&message, *replacement).into()
    })
}
