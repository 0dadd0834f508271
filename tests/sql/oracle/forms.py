"""What expressions and queries are made of. In a form, `{int8}` stands for an operand of that type, `{T}` for one of the type that
is drawn for the form, and `{N}` for any number. `<a|b>` is a choice."""

import re

from values import VALUES

ALIASES = {
    **dict.fromkeys(["anyelement", "anycompatible", "anynonarray"], "T"),
    **dict.fromkeys(["anyarray", "anycompatiblearray"], "A"),
    "any": "ANY",
}
COMPARE = "<=|!=|‹|‹=|›|›=>"
FIELDS = "<year|quarter|month|week|day|hour|minute|second|milliseconds|microseconds|dow|isodow|doy|isoyear|epoch|decade|century>"
TYPES = (
    "<int|bigint|smallint|float8|float|real|numeric|numeric(6, 1)|decimal(20)|text|varchar(3)|boolean|date|time|timestamp|timestamp(0)"
    "|timestamptz|interval|bytea|uuid|jsonb|text[]|bigint[]>"
)
ARITHMETIC = "<+|-|*|/|%|^>"
PATTERNS = "<YYYY-MM-DD|HH24:MI:SS|Dy, DD Mon YY|IYYY-IW-ID|HH12 AM|DDD Q|SS.MS|FMMonth>"

SYNTAX = [
    f"{{N}} {ARITHMETIC} {{N}}",
    # The result in between isn't checked, so it must not be a rounded numeric.
    f"{{float8}}::float8 {ARITHMETIC} {{float8}}::float8 {ARITHMETIC} {{float8}}::float8",
    f"{{int8}} {ARITHMETIC} {{int4}} {ARITHMETIC} {{int4}}",
    f"<7|2.5> {ARITHMETIC} <2|4> {ARITHMETIC} <2|0.5>",
    f"{{N}} {COMPARE} {{N}}",
    f"{{T}} {COMPARE} {{T}}",
    f"{{TIME}} {COMPARE} {{TIME}}",
    "- {N} ^ 2",
    "{int8} <&|¦|+> {int4} <&|¦|*> {int4}",
    "{int8} ¦ {int8}::bigint <‹‹|››> <0|3|40>",
    "{text} ¦¦ {int8} <+|*> {int4}",
    "{text} ¦¦ {text} <~|=|LIKE> {text} ¦¦ {text}",
    "<NOT |>{bool} <AND|OR|=> {bool} <AND|OR|IS DISTINCT FROM> {bool}",
    "{bool} IS <NOT |><TRUE|FALSE|UNKNOWN>",
    "{T} IS <NOT |>NULL",
    "{T} IS <NOT |>DISTINCT FROM {T}",
    "{T} <NOT |>BETWEEN {T} AND {T}",
    "{N} <NOT |>BETWEEN {N} AND {N}",
    "{T} <NOT |>IN ({T}, {T}<|, NULL|, {T}, {T}, {T}>)",
    "{N} <NOT |>IN ({N}, {N})",
    f"{{T}} {COMPARE} <ANY|ALL> (ARRAY[{{T}}, {{T}}])",
    f"{{int8}} {COMPARE} <ANY|ALL> ({{_int8}})",
    f"({{T}}, {{int8}}) {COMPARE} ({{T}}, {{int8}})",
    "({T}, {bool}) <NOT |>IN (({T}, {bool}), ({T}, {bool}))",
    "({T}, {bool}) IS <NOT |><NULL|DISTINCT FROM ({T}, {bool})>",
    "CASE WHEN {bool} THEN {T} <ELSE {T} |>END",
    "CASE WHEN {bool} THEN {N} ELSE {N} END",
    "CASE WHEN {bool} THEN '<10|9|-1>' ELSE {N} END <|‹ 9.5|/ 4>",
    "({timestamptz} - {timestamptz}) <‹|›=> '<40 days|90 minutes>'",
    "<coalesce|greatest|nullif>({TIME}, '2026-01-31 10:00')<|::text>",
    "CASE {T} WHEN {T} THEN 1 WHEN {T} THEN 2 END",
    "<coalesce|nullif|greatest|least>({T}, {T})",
    "<coalesce|nullif|greatest|least>({N}, {N})",
    "<coalesce|greatest|least>({TIME}, {TIME}, {TIME})",
    f"{{ANY}}::{TYPES}",
    f"CAST({{text}} AS {TYPES})",
    "CAST({N} AS <int|bigint|float8|numeric|numeric(6, 1)|text>)",
    "{ANY}::text",
    "{text} <NOT |><LIKE|ILIKE|SIMILAR TO> {text}<| ESCAPE 'a'| ESCAPE '\\'| ESCAPE ''>",
    "substring({text} <FROM {int4}|FROM {int4} FOR {int4}|FOR {int4}|FROM {text}>)",
    "trim(<BOTH|LEADING|TRAILING> {text} FROM {text})",
    "position({text} IN {text})",
    "overlay({text} PLACING {text} FROM {int4}<| FOR {int4}>)",
    f"extract({FIELDS} FROM <{{TIME}}|{{interval}}|{{time}}>)",
    f"extract({FIELDS} FROM {{TIME}}) / <60|7|2>",
    f"date_part('{FIELDS}', <{{TIME}}|{{interval}}>)",
    f"date_trunc('{FIELDS}', <{{TIME}}|{{interval}}>)",
    f"to_char({{TIME}}, '{PATTERNS}')",
    "<{timestamp}|{timestamptz}> AT TIME ZONE '<America/New_York|Asia/Kolkata>'",
    "{TIME} <+|-> <{interval}|{TIME}|{int4}>",
    "{N} * {interval}",
    "{interval} <*|/> {N}",
    "encode({bytea}, '<hex|base64|escape>')",
    "regexp_replace({text}, {text}, '<X|\\1|\\&|$|$\\1>'<|, 'g'|, 'i'>)",
    "ARRAY[{ITEM}, {ITEM}]",
    "({A})[<{int4}|{int4}:{int4}>]",
]

# They read the table `s`: the columns `id` and `a` to `d`, of which `a` and `b` have one type, `c` is a number and `d` a boolean.
FRAME = (
    "<|PARTITION BY d|ORDER BY c|ORDER BY b DESC|PARTITION BY b ORDER BY id|ORDER BY id ROWS BETWEEN 2 PRECEDING AND 1 FOLLOWING"
    "|ORDER BY id ROWS BETWEEN 1 FOLLOWING AND 2 FOLLOWING|ORDER BY c RANGE BETWEEN 1 PRECEDING AND CURRENT ROW"
    "|ORDER BY c GROUPS BETWEEN 1 PRECEDING AND 1 FOLLOWING>"
)
AGGREGATE = "<count|sum|avg|min|max|stddev|stddev_pop|variance|var_pop|bool_and|bool_or|every|bit_and|bit_or>"
QUERIES = [
    f"SELECT {AGGREGATE}(<|DISTINCT ><a|c|c>)<| FILTER (WHERE d)| FILTER (WHERE id ‹ 0)> FROM s",
    f"SELECT b, {AGGREGATE}(<a|c|c>) FROM s GROUP BY b<| HAVING count(*) › 1>",
    "SELECT <sum|max|count>(<c|1|CASE WHEN d THEN 1 ELSE 0 END>) / count(*) FROM s GROUP BY d",
    "SELECT total / n, <round(mean)|mean::bigint|round(total / n)> FROM (SELECT sum(id) AS total, avg(id) AS mean, count(*) AS n FROM s GROUP BY b) q",
    "SELECT <covar_pop|covar_samp|regr_slope|regr_count|regr_avgx>(c, id) FROM s",
    # For a constant, PostgreSQL divides rounding errors.
    "SELECT corr(c, id) FROM s HAVING min(c) ‹ max(c)",
    "SELECT <percentile_cont|percentile_disc>(<0|0.25|0.5|0.9|1>) WITHIN GROUP (ORDER BY <a|c><| DESC>) FROM s GROUP BY d",
    "SELECT mode() WITHIN GROUP (ORDER BY a<| DESC>) FROM s GROUP BY d",
    "SELECT array_agg(a ORDER BY <id|b DESC, id|c NULLS FIRST, id>) FROM s GROUP BY d",
    "SELECT string_agg(a, ',' ORDER BY id) FROM s GROUP BY d",
    "SELECT d, b, count(*), grouping(d) FROM s GROUP BY <ROLLUP|CUBE> (d, b)",
    f"SELECT id, {AGGREGATE}(<a|c|c>) OVER ({FRAME}) FROM s",
    "SELECT id, <rank|dense_rank|percent_rank|cume_dist>() OVER (<|PARTITION BY d >ORDER BY a<| DESC| NULLS FIRST>) FROM s",
    "SELECT id, (<row_number()|ntile(3)|count(*)|rank()> OVER (ORDER BY id) - <1|3>) <+ 0|/ 5|% 2|* 1.5> FROM s",
    "SELECT id, <lag(a)|lead(a, 2)|lag(a, 1, b)|first_value(a)|last_value(a)|nth_value(a, 2)> OVER (PARTITION BY d ORDER BY id) FROM s",
    "SELECT id, id <* 100 |* 1.0 |>/ <sum(id) OVER (PARTITION BY d)|(SELECT sum(id) FROM s)> FROM s WHERE id › 0",
    "SELECT DISTINCT a<|, d> FROM s",
    "SELECT d, b, count(*) FROM s GROUP BY <ROLLUP|CUBE> (1, 2)",
    "SELECT DISTINCT ON (<1|b|k>) b AS k, id FROM s ORDER BY <1|b|k>, id DESC",
    "SELECT max(c), min(c) FROM (<SELECT c FROM s UNION ALL SELECT '10'|SELECT '9' AS c UNION SELECT c FROM s>) q",
    "SELECT DISTINCT ON (b) id FROM s ORDER BY b, a<| DESC>, id",
    "SELECT id FROM s ORDER BY a<| DESC| NULLS FIRST| DESC NULLS LAST>, id LIMIT 4<| OFFSET 2>",
    "SELECT <a|c> FROM s <UNION|UNION ALL|INTERSECT|EXCEPT|EXCEPT ALL> SELECT <b|id> FROM s WHERE d",
    "SELECT l.id, r.id FROM s l <|LEFT |FULL >JOIN s r ON <l.a = r.b|(l.a, l.d) = (r.b, r.d)|l.c = r.id|l.a = r.b AND l.c ‹ r.c>",
    "SELECT l.id, r.id FROM s l JOIN s r ON l.a IS NOT DISTINCT FROM r.b",
    "SELECT id FROM s WHERE <a|(a, d)> <NOT |>IN (SELECT <b|b, d> FROM s WHERE id % 3 = 0)",
    f"SELECT id, a {COMPARE} <ANY|ALL> (SELECT b FROM s WHERE id % 5 = 0) FROM s",
    "SELECT id FROM s l WHERE <NOT |>EXISTS (SELECT FROM s r WHERE r.b = l.a AND r.id › l.id)",
    "SELECT id, (SELECT <count(*)|sum(r.id) / 2|max(r.a)> FROM s r WHERE r.b = l.a) FROM s l",
    "SELECT id, * FROM s",
    "SELECT id, unnest(a) FROM s",
    "SELECT id, v.name FROM s JOIN (VALUES (1, 'one'), (2.5, 'more')) v (n, name) ON c = v.n",
]

# With one argument, `age` depends on the day.
SIGNATURES = """
    SELECT proname, proargtypes::oid[], provariadic <> 0 FROM pg_proc
    WHERE prokind = 'f' AND provolatile <> 'v' AND NOT proretset AND pronargs > (proname = 'age')::int
    AND proname !~ '^(pg_|has_|current_|array_dims|sha256|like_escape)'
    UNION ALL SELECT oprname, array_remove(ARRAY[oprleft, oprright], 0), false FROM pg_operator WHERE oprname NOT IN ('<<', '>>')
    ORDER BY 1, 2
"""


def from_catalog(postgres, klamm):
    """A form for each of PostgreSQL's operators over these types, and for each such function whose name Klamm knows."""
    types = dict(postgres.ask("SELECT oid, typname FROM pg_type").rows)
    is_known = {}
    for name, oids, is_variadic in postgres.ask(SIGNATURES).rows:
        kinds = [types[oid] for oid in oids.split("{")[1].rstrip("}").split(",")]
        if not all(kind in VALUES or kind in ALIASES for kind in kinds):
            continue
        holes = [f"{{{ALIASES.get(kind, kind)}}}" for kind in kinds]
        if "{A}" in holes:
            holes = [hole.replace("{T}", "{ITEM}") for hole in holes]
        if not re.fullmatch(r"\w+", name):
            operator = name.translate(str.maketrans("<>|", "‹›¦"))
            yield " ".join([*holes[:-1], operator, holes[-1]])
            continue
        if name not in is_known:
            is_known[name] = not re.search("Invalid function|there is no function", klamm.ask(f"SELECT {name}(NULL)").error or "")
        if is_known[name]:
            yield f"{name}({', '.join(holes + holes[-1:] * (is_variadic == 't'))})"


def choose(form, random):
    """Makes each choice. The form writes the characters < > | as ‹ › ¦."""
    while choice := re.search(r"<([^<>]*)>", form):
        form = form[: choice.start()] + random.choice(choice[1].split("|")) + form[choice.end() :]
    return form.translate(str.maketrans("‹›¦", "<>|"))
