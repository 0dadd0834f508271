"""Asks a server, and compares answers. Each tolerance here is a row in the table of differences in docs/guides/sql.md."""

import csv
import os
import re
import subprocess
from dataclasses import dataclass, field
from decimal import Decimal
from enum import IntEnum

from psycopg import pq

TYPES = {
    16: "bool", 17: "bytea", 20: "int8", 21: "int2", 23: "int4", 25: "text", 1043: "text", 700: "float4", 701: "float8",
    1082: "date", 1083: "time", 1114: "timestamp", 1184: "timestamptz", 1186: "interval", 1700: "numeric",
    1016: "_int8", 1009: "_text", 1022: "_float8", 1231: "_numeric", 1115: "_timestamp", 1185: "_timestamptz",
}
NUMBERS = {"int2", "int4", "int8", "float4", "float8", "numeric"}
DIGITS_MAX = 15
# Names from the implementation, which a message must not have.
JARGON = re.compile(
    r"\b(Large)?Utf8|\bU?Int\d|\bFloat\d|Decimal\d|Date32|Time64|\w\((ns|µs|Nano|Micro|Month)|Arrow|DataFusion|[Ii]nternal error|\b__[a-z]"
    r"|panic|\bSome\(|ast node|Span\(|\w \{ \w+:|TypeSignature|Coercion\(|\bList\("
)


@dataclass
class Answer:
    types: list = field(default_factory=list)
    rows: list = field(default_factory=list)
    error: str | None = None
    state: str = ""


class Server:
    def __init__(self, address):
        self.address, self.zone = address, "UTC"
        self.connect()

    def connect(self):
        self.connection = pq.PGconn.connect(self.address.encode())
        assert self.connection.status == pq.ConnStatus.OK, self.connection.error_message
        self.run(f"SET timezone = '{self.zone}'; SET statement_timeout = 20000")

    def set_zone(self, zone):
        self.zone = zone
        self.connect()

    def ask(self, query):
        result = self.connection.exec_(query.encode())
        if self.connection.status != pq.ConnStatus.OK:
            self.connect()
            return Answer(error="a panic has ended the connection")
        if result.status == pq.ExecStatus.FATAL_ERROR:
            message, state = map(result.error_field, (pq.DiagnosticField.MESSAGE_PRIMARY, pq.DiagnosticField.SQLSTATE))
            return Answer(error=message.decode(errors="replace"), state=state.decode())
        columns = range(result.nfields)
        cells = ([result.get_value(row, column) for column in columns] for row in range(result.ntuples))
        rows = [tuple(None if cell is None else cell.decode() for cell in row) for row in cells]
        return Answer([TYPES.get(result.ftype(column), "other") for column in columns], rows)

    def run(self, statement):
        answer = self.ask(statement)
        assert answer.error is None, f"{statement}: {answer.error}"


def ask_command_line(query):
    """For a result of numbers. CSV has no types, and guards -inf like a formula."""
    ended = subprocess.run([os.environ["KLAMM"], "sql", "--output", "csv", query], capture_output=True, text=True, check=False)
    if ended.returncode:
        return Answer(error=ended.stderr)
    _, *rows = csv.reader(ended.stdout.splitlines())
    return Answer(rows=[tuple(cell.removeprefix("'") or None for cell in row) for row in rows])


class Likeness(IntEnum):
    DIFFERENT = 0
    # The last digits differ.
    CLOSE = 1
    # The same number, with other zeros at its end.
    EQUAL = 2
    IDENTICAL = 3


def digits(text):
    number = Decimal(text)
    return len("".join(map(str, number.as_tuple().digits)).strip("0")) if number.is_finite() else 0


def length_of(interval):
    """Its months, and the seconds of the rest."""
    counts = {unit: int(count) for count, unit in re.findall(r"([-+]?\d+) (year|mon|day)", interval)}
    sign, hours, minutes, seconds = next(iter(re.findall(r"([-+]?)(\d+):(\d+):([\d.]+)", interval)), ("", 0, 0, 0))
    clock = (int(hours) * 3600 + int(minutes) * 60 + Decimal(seconds)) * (-1 if sign == "-" else 1)
    return 12 * counts.get("year", 0) + counts.get("mon", 0), 86400 * counts.get("day", 0) + clock


def likeness(expected, found, kind, found_kind):
    if expected is None or found is None:
        return Likeness.IDENTICAL if expected == found else Likeness.DIFFERENT
    if "timestamp" in kind and kind != found_kind:
        expected, found = expected.replace("+00", ""), found.replace("+00", "")
    if expected == found:
        return Likeness.IDENTICAL
    if kind in ("_numeric", "_float8"):
        items = [[None if item == "NULL" else item for item in text[1:-1].split(",")] for text in (expected, found)]
        if len(items[0]) == len(items[1]) and "{}" not in (expected, found):
            return min(likeness(*pair, kind[1:], "float8") for pair in zip(*items, strict=True))
    if kind == found_kind == "interval" and length_of(expected) == length_of(found):
        return Likeness.CLOSE
    if kind not in NUMBERS or found_kind not in NUMBERS:
        return Likeness.DIFFERENT
    exact, number = Decimal(expected), Decimal(found)
    if exact == number:
        return Likeness.EQUAL
    if kind == "numeric" and exact.is_finite() and float(exact) == float(number) and abs(float(exact)) in (0, float("inf")):
        return Likeness.CLOSE
    if kind.startswith("int") or not (exact.is_finite() and number.is_finite()):
        return Likeness.DIFFERENT
    # PostgreSQL's quotients and roots have at least 16 digits. Any shorter number is exact, and must be so in Klamm too.
    is_rounded = digits(expected) > 12 or abs(exact) >= 10**DIGITS_MAX or (len(expected.partition(".")[2]) >= 16 and (abs(exact) < Decimal("1e-4") or not expected.endswith("0000")))
    if kind == "numeric" and not is_rounded:
        return Likeness.DIFFERENT
    tolerance = abs(exact) * Decimal("1e-6" if kind == "float4" else "1e-12") + (Decimal("1e-15") if kind == "numeric" else 0)
    return Likeness.CLOSE if abs(exact - number) <= tolerance else Likeness.DIFFERENT


def without_noise(answer):
    """As doubles, and with 0 for what rounding leaves of a sum whose terms cancel, such as the covariance with a constant."""
    rows = [
        tuple("0" if cell and kind in NUMBERS and abs(float(cell)) < 1e-9 else cell for cell, kind in zip(row, answer.types, strict=True))
        for row in answer.rows
    ]
    return Answer(["float8" if kind == "numeric" else kind for kind in answer.types], rows)


def unmatched_row(expected, found):
    """A row that only one of the answers has, as a pair in the order of the arguments."""
    left = list(found.rows)
    for row in expected.rows:
        for other in left:
            if len(row) == len(other) and all(map(likeness, row, other, expected.types, found.types)):
                left.remove(other)
                break
        else:
            return row, next((other for other in left if other[0] == row[0]), left[:3])
    return (None, left[0]) if left else None
