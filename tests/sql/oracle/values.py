"""The table `t` that both servers get, and the literals in expressions. The first values of each type are ordinary ones."""

import json

VALUES = {
    "bool": ["true", "false"],
    "int4": ["0", "1", "2", "3", "5", "10", "-1", "-2", "-7", "60", "100", "2147483647", "-2147483648"],
    "int8": ["0", "1", "2", "3", "7", "-1", "-5", "250", "1375", "9007199254740993", "9223372036854775807", "-9223372036854775808"],
    "float8": ["0", "1", "0.5", "2.5", "-1.5", "0.1", "100", "-0", "1e15", "1e-7", "1e308", "NaN", "Infinity", "-Infinity"],
    "numeric": ["0.00", "1.00", "0.10", "0.20", "2.50", "1.19", "-0.50", "-3.50", "19.99", "100.00", "9999999999.99"],
    "text": [
        *["", "a", "b", "abc", "Abc dEf", " a b ", "a,b,,c", "Zoë é😀", "a%", "_b_", "a\\b", "it's", "a\nb", "(a)(b)?", "^a.*c$", "[a-c]+"],
        *["12", " -7 ", "1.5", "1e3", "yes", "off", "NaN", "2026-01-31", "2026-03-08 02:30:00", "14:30", "2 days", "{1,2}"],
    ],
    "bytea": ["\\x", "\\x00ff", "\\x616263", "\\x61", "\\xc3a92c61"],
    "date": ["2026-01-31", "2024-02-29", "2026-12-31", "2021-01-03", "1969-12-31", "2000-01-01", "0001-01-01", "9999-12-31"],
    "time": ["00:00:00", "12:00:00", "14:30:15.5", "23:59:59.999999"],
    "timestamp": [
        *["2026-01-31 00:00:00", "2026-03-08 02:30:00", "2024-02-29 23:59:59.999999", "2026-07-01 14:45:30.25", "2026-11-01 05:30:00"],
        *["1969-12-31 23:59:59.5", "1600-01-01 12:00:00", "9999-12-31 23:59:59"],
    ],
    "interval": [
        *["1 day", "90 minutes", "1 month", "24 hours", "-2 days", "1 year 2 months 3 days 4 hours", "1.5 seconds", "0 seconds"],
        "02:30:05.25",
    ],
    "_int8": ["{1,2,3}", "{3,NULL,1}", "{}", "{2}", "{2,2}"],
    "_text": ["{a,b}", "{b,NULL,abc}", "{}", '{"a b",""}'],
}
VALUES["timestamptz"] = [f"{time}+00" for time in VALUES["timestamp"]]

NAMES = {"int4": "int", "int8": "bigint", "bool": "boolean", "_int8": "bigint[]", "_text": "text[]", "numeric": "numeric(12, 2)"}
AVRO = {
    "bool": "boolean",
    "int8": "long",
    "float8": "double",
    "numeric": {"type": "bytes", "logicalType": "decimal", "precision": 12, "scale": 2},
    "text": "string",
    "date": {"type": "int", "logicalType": "date"},
    "time": {"type": "long", "logicalType": "time-micros"},
    "timestamp": {"type": "long", "logicalType": "local-timestamp-micros"},
    "timestamptz": {"type": "long", "logicalType": "timestamp-micros"},
    "_int8": {"type": "array", "items": ["null", "long"]},
    "_text": {"type": "array", "items": ["null", "string"]},
}
# Each column's type, and the type that the table has for it. Avro or INSERT can't hold the values of the last four.
COLUMNS = {f"{kind.replace('_', 'list_')}_{letter}": (kind, kind) for kind in AVRO for letter in "ab"}
COLUMNS |= {f"{kind}_c": (kind, "text") for kind in ("int4", "float8", "bytea", "interval")}
ROWS = frozenset(range(40))


def name_of(kind):
    return NAMES.get(kind, kind)


def quoted(text):
    return "'" + text.replace("'", "''") + "'"


def typed(kind, text):
    if text is None:
        return f"NULL::{name_of(kind)}"
    if kind.startswith("_"):
        items = [item for item in text[1:-1].split(",") if item]
        items = [item if item == "NULL" or kind == "_int8" else quoted(item.strip('"')) for item in items]
        return f"ARRAY[{', '.join(items)}]::{name_of(kind)}"
    return f"{quoted(text)}::{name_of(kind)}"


def literals(kind):
    """Each value with a cast, and as people write it."""
    for text in [*VALUES[kind], None]:
        yield typed(kind, text)
    for text in VALUES[kind]:
        if kind in ("int4", "numeric", "bool") or (kind == "int8" and len(text) > 10):
            yield f"({text})" if text.startswith("-") else text
        elif kind in ("interval", "date", "timestamp"):
            yield f"{kind} {quoted(text)}"


def columns():
    """Each column, as an expression of the type that it stands for."""
    for name, (kind, stored) in COLUMNS.items():
        yield name if kind == stored else f"{name}::{name_of(kind)}"


def avro_schema():
    fields = [{"name": name, "type": ["null", AVRO[stored]]} for name, (_, stored) in COLUMNS.items()]
    return json.dumps({"type": "record", "name": "t", "fields": [{"name": "id", "type": "long"}, *fields]})


def create_table():
    return f"CREATE TABLE t (id bigint, {', '.join(f'{name} {name_of(stored)}' for name, (_, stored) in COLUMNS.items())})"


def inserts(random):
    def cell(kind, stored, row):
        values = [value for value in VALUES[kind] if stored != "float8" or value[-1].isdigit()]
        # Half of the rows have no extreme values, so that aggregates over them don't fail.
        values = values if row % 2 else values[: max(2, len(values) * 2 // 3)]
        return typed(stored, None if random.random() < 0.12 else random.choice(values))

    for row in sorted(ROWS):
        yield f"INSERT INTO t (id, {', '.join(COLUMNS)}) VALUES ({row}, {', '.join(cell(*kinds, row) for kinds in COLUMNS.values())})"
