"""Compares Klamm's answers to random expressions and queries with those of PostgreSQL. Klamm must agree or refuse.

An expression is built only from smaller ones on which both servers have agreed, and runs only on the rows where they did. So each
difference that is reported is as small as it can be. KLAMM is the binary, which creates the topics and answers some of the queries.
"""

import argparse
import os
import re
import subprocess
import sys
import time
from collections import Counter, defaultdict
from dataclasses import dataclass
from pathlib import Path
from random import Random

import events
import forms
import values
from answers import (
    DIGITS_MAX,
    JARGON,
    NUMBERS,
    Likeness,
    Server,
    ask_command_line,
    digits,
    likeness,
    unmatched_row,
    without_noise,
)
from values import ROWS, VALUES

GROUPS = {"N": ["int4", "int8", "numeric", "float8"], "TIME": ["date", "timestamp", "timestamptz"], "ANY": list(VALUES)}
# What PostgreSQL converts without a cast.
NARROWER = {"int8": ["int4"], "numeric": ["int4", "int8"], "float8": ["int4", "int8", "numeric"], "timestamptz": ["date"]}
LENGTH_MAX = 200
# Where PostgreSQL fails, Klamm may give the right value: its types are wider, and it rounds a tiny double to 0.
NARROW_TYPES = re.compile(r"^(integer|smallint|timestamp|date) out of range|out of range: underflow|^cannot accumulate|out of range: 0-")
LENIENT = re.compile(r"^LIKE pattern must not end|^initial position must not be null|^invalid regular expression")
# With an extreme count these take a gigabyte, or overflow in PostgreSQL.
GROWING = re.compile(r"^(repeat|[lr]pad|right)\(")
# The differences that are kept on purpose: a form that matches isn't tried with values that match.
KEPT = [
    (r"", r" BC|^(\d{5,}|[-+]\d{4,})-\d\d-"),
    (r"<|>|greatest|least|min|max|ORDER BY|BETWEEN|array_position", r"^\{.*NULL"),
    (r"~|regexp_|SIMILAR|substring", r"\\|\[[^]]*\["),
    (r"\[", r"^-|^0$"),
    (r"corr|var_pop\(DISTINCT", r"NaN|Infinity"),
    (r"^to_timestamp", r"\.\d{7}|e-"),
    (r"interval", r"\.\d+ ?(mon|year)"),
    (r"DISTINCT |GROUP BY|UNION|INTERSECT|EXCEPT|JOIN| IN \(SELECT|mode|EXISTS|WHERE r|min|max|_disc|ANY \(SELECT|ALL \(SELECT|ORDER BY", r"mon|^-?(2[4-9]|[3-9]\d|\d{3,}):|days? [-+]|^-.*days? \d"),
]


@dataclass(frozen=True)
class Term:
    sql: str
    kind: str
    # The rows in which both servers give the same value, the same text, and no number with more digits than a double keeps.
    equal: frozenset = ROWS
    identical: frozenset = ROWS
    short: frozenset = ROWS
    small: frozenset = ROWS
    # For each of the kept differences, the rows that it doesn't concern.
    plain: tuple = (ROWS,) * len(KEPT)
    # Whether it is a numeric in PostgreSQL, and a double in Klamm.
    is_loose: bool = False


def plain_rows(texts):
    return tuple(frozenset(row for row, text in texts.items() if not re.search(pattern, text or "")) for _, pattern in KEPT)


def among(rows):
    return f"id IN ({', '.join(map(str, sorted(rows)))})"


class Checker:
    def __init__(self, postgres, klamm, random):
        self.postgres, self.klamm, self.random = postgres, klamm, random
        self.columns, self.literals, self.compounds = (defaultdict(list) for _ in range(3))
        self.counts, self.faults, self.refusals = Counter(), defaultdict(list), defaultdict(list)
        self.forms = [forms.SYNTAX, list(forms.from_catalog(postgres, klamm))]
        if klamm.zone != "UTC":
            self.forms += [[form for form in group if re.search("TIME|time|date|ANY}", form)] for group in self.forms * 2]
        for column in values.columns():
            self.check_expression("a column", column, [], self.columns)
        for kind in VALUES:
            for literal in values.literals(kind):
                self.check_expression(f"a literal of {kind}", literal, [], self.literals)

    def step(self):
        if self.random.random() < 0.02:
            return self.check_events(forms.choose(self.random.choice(events.QUERIES), self.random))
        if self.random.random() < 0.2:
            return self.check_query(self.random.choice(forms.QUERIES))
        form = forms.choose(self.random.choice(self.random.choice(self.forms)), self.random)
        array = self.random.choice(["_int8", "_text"])
        drawn, operands = {"T": self.random.choice(list(VALUES)), "A": array, "ITEM": array[1:]}, []

        def fill(hole):
            operands.append(self.operand(drawn.get(hole[1]) or self.random.choice(GROUPS.get(hole[1], [hole[1]]))))
            # Beside a list, PostgreSQL would take an item without a type for another list.
            is_bare = hole[1] == "ITEM" and re.fullmatch("NULL|'[^']*'", operands[-1].sql)
            return f"{operands[-1].sql}::{values.name_of(drawn['ITEM'])}" if is_bare else operands[-1].sql

        sql = re.sub(r"\{(\w+)\}", fill, form)
        if "||" in form and any(term.kind.startswith("_") for term in operands) and any(term.sql == "NULL" for term in operands):
            return None
        return self.check_expression(form, f"({sql})", operands, self.compounds)

    def operand(self, kind):
        chance = self.random.random()
        if chance < 0.02 and not kind.startswith("_"):
            return Term("NULL", kind)
        if chance < (0.3 if kind == "text" else 0.07):
            text = self.random.choice(VALUES[kind])
            if kind not in NUMBERS and not kind.startswith("_"):
                return Term(values.quoted(text), kind, plain=plain_rows(dict.fromkeys(ROWS, text)))
        if self.random.random() < 0.15:
            kind = self.random.choice(NARROWER.get(kind, [kind]))
        pools = [pool[kind] for pool in (self.columns, self.columns, self.literals, self.compounds, self.compounds) if pool[kind]]
        return self.random.choice(self.random.choice(pools)) if pools else Term("NULL", kind)

    def usable_rows(self, form, operands, gives_text, is_loose):
        rows = ROWS.intersection(*(term.identical if gives_text else term.equal for term in operands))
        for index, (pattern, _) in enumerate(KEPT):
            if re.search(pattern, form):
                rows = rows.intersection(*(term.plain[index] for term in operands))
        if is_loose or any(term.is_loose for term in operands):
            return rows.intersection(*(term.short for term in operands))
        return rows

    def check_expression(self, form, sql, operands, pool):
        def select(rows):
            return f"SELECT id, {sql} FROM t WHERE {among(rows)}"

        outline = self.postgres.ask(f"SELECT {sql} FROM t WHERE false") if not GROWING.match(form) else None
        if outline and outline.error and not outline.state.startswith("22"):
            return
        kind = outline.types[0] if outline and outline.types else "text"
        rows = self.usable_rows(form, operands, kind in ("text", "_text", "other") or "||" in form or "concat" in form, kind == "numeric")
        if not outline:
            rows = rows.intersection(*(term.small for term in operands))
        if not rows:
            return
        expected, failing = self.ask_by_row(select, rows)
        if failing:
            row, error = self.random.choice(failing)
            self.check_failure(form, select([row]), error)
        if "timestamptz" in kind and self.klamm.zone != "UTC":
            expected = {row: value for row, value in expected.items() if not re.search(r"\d{5,}-\d\d-", value or "")}
        if not expected:
            return
        query = select(expected)
        if self.random.random() < 0.1:
            query += f" EMIT CHANGES LIMIT {len(expected)}"
        found = self.klamm.ask(query)
        if found.error and "EMIT" not in query and not self.klamm.ask(f"SELECT id, {sql} FROM (SELECT * FROM t WHERE {among(expected)} LIMIT 99) t").error:
            return self.report(form, query, f"no error, but Klamm fails on a row that the filter drops: {found.error}")
        if found.error and len(expected) > 1:
            query = select([self.random.choice(sorted(expected))])
            found = self.klamm.ask(query)
        if kind in NUMBERS and self.klamm.zone == "UTC" and (found.error or self.random.random() < 0.05):
            self.check_command_line(form, select(expected), expected, kind)
        if found.error:
            return self.refuse(form, query, found.error)
        alike = {int(row): likeness(expected[int(row)], value, kind, found.types[1]) for row, value in found.rows}
        for row, value in found.rows:
            if not alike[int(row)]:
                return self.report(form, select([int(row)]), f"{expected[int(row)]!r}, but Klamm has {value!r}", operands, row)
        self.counts["equal"] += 1
        numbers = {row: value for row, value in expected.items() if value and kind in NUMBERS}
        term = Term(
            sql,
            kind,
            equal=frozenset(row for row in alike if alike[row] >= Likeness.EQUAL),
            identical=frozenset(row for row in alike if alike[row] == Likeness.IDENTICAL),
            short=ROWS - {row for row, number in numbers.items() if digits(number) > DIGITS_MAX or abs(float(number)) > 1e15},
            small=ROWS - {row for row, number in numbers.items() if abs(float(number)) > 1000},
            plain=plain_rows(expected),
            is_loose=(kind, found.types[1]) == ("numeric", "float8"),
        )
        if not operands or (len(sql) < LENGTH_MAX and len(term.equal) > 8 and any(expected.values())):
            pool[kind].append(term)

    def check_command_line(self, form, query, expected, kind):
        """`klamm sql` has the port's rules, and doesn't get wrong what the port refuses."""
        for row, value in ask_command_line(query).rows:
            if not likeness(expected[int(row)], value, kind, "float8"):
                return self.report(f"on the command line, {form}", query, f"{expected[int(row)]!r}, but Klamm has {value!r}")

    def check_events(self, form):
        expected = self.postgres.ask(form.replace("{ALWAYS}", "true"))
        assert not expected.error, f"{form}: {expected.error}"
        query = form.replace("{ALWAYS}", self.random.choice(events.ALWAYS))
        found = self.klamm.ask(query)
        if found.error:
            return self.refuse(form, query, found.error)
        if pair := unmatched_row(expected, found):
            return self.report(form, query, f"the row {pair[0]}, but Klamm has {pair[1]}")
        self.counts["equal"] += 1

    def ask_by_row(self, select, rows):
        """PostgreSQL's value for each row, and its error for the others."""
        answer = self.postgres.ask(select(rows))
        answers = {row: self.postgres.ask(select([row])) for row in sorted(rows)} if answer.error else {None: answer}
        failing = [(row, answer) for row, answer in answers.items() if answer.error]
        return {int(row): value for answer in answers.values() for row, value in answer.rows}, failing

    def check_failure(self, form, query, expected):
        is_kept = LENIENT.search(expected.error) or ("||" in form and "malformed array literal" in expected.error)
        if not expected.state.startswith("22") or NARROW_TYPES.search(expected.error) or is_kept:
            return
        found = self.klamm.ask(query)
        if found.error:
            self.counts["fail in both"] += 1
            self.check_message(form, query, found.error)
        else:
            self.report(form, query, f"the error {expected.error!r}, but Klamm has {found.rows[:1]}")

    def check_query(self, form):
        form, kind = forms.choose(form, self.random), self.random.choice(list(VALUES))
        operands = [self.operand(kind), self.operand(kind), self.operand(self.random.choice(GROUPS["N"])), self.operand("bool")]
        rows = self.usable_rows(form, operands, False, True)
        # Sums of squares and interpolations lose other digits in each order.
        is_noisy = re.search("corr|covar|regr|var|stddev|percentile_cont", form)
        rows = rows & operands[0].small & operands[2].small if is_noisy else rows
        rows = {row for row in rows if row % 2 == 0} if self.random.random() < 0.5 else rows
        if not rows or any(re.fullmatch("NULL|'.*'", term.sql, re.DOTALL) for term in operands):
            return
        used = {name: term for name, term in zip("abcd", operands, strict=True) if re.search(rf"\b{name}\b|, \*", form)}
        columns = "".join(f", {term.sql} AS {name}" for name, term in used.items())
        query = f"WITH s AS (SELECT id{columns} FROM t WHERE {among(rows)}) {form}"
        expected = self.postgres.ask(query)
        if expected.error:
            return self.check_failure(form, query, expected)
        found = self.klamm.ask(query)
        if found.error:
            return self.refuse(form, query, found.error)
        # A list of lists is JSON, and the instants in a list are printed in UTC.
        if "array_agg" in form and ("other" in found.types or ("_timestamptz" in found.types and self.klamm.zone != "UTC")):
            return
        if "percentile_cont" in form and "numeric" in found.types:
            return
        if is_noisy:
            expected, found = without_noise(expected), without_noise(found)
        if pair := unmatched_row(expected, found):
            return self.report(form, query, f"the row {pair[0]}, but Klamm has {pair[1]}")
        self.counts["equal"] += 1

    def refuse(self, form, query, message):
        self.counts["refused"] += 1
        self.refusals[form].append((query, message))
        self.check_message(form, query, message)

    def check_message(self, form, query, message):
        if jargon := JARGON.search(message):
            self.counts["with jargon"] += 1
            self.add_fault(f"a message has {jargon[0]!r}", query, message)

    def report(self, form, query, difference, operands=(), row=None):
        self.counts["different"] += 1
        if operands:
            inputs = self.postgres.ask(f"SELECT {', '.join(term.sql for term in operands)} FROM t WHERE id = {row}")
            difference += f", from {inputs.rows[0]} of {inputs.types}"
        self.add_fault(form, query, f"PostgreSQL has {difference}")

    def add_fault(self, title, query, outcome):
        """A long run shows each kind at once, and at its end the shortest example."""
        if title not in self.faults:
            print(f"found: {title}\n    {query!r}\n    {outcome[:500]}", flush=True)
        self.faults[title].append((query, outcome))


def load(postgres, klamm, random):
    Path("t.avsc").write_text(values.avro_schema())
    for command in ("topic create t --partitions 2", "topic create events --partitions 2", "schema register t-value t.avsc"):
        subprocess.run([os.environ["KLAMM"], *command.split()], check=True, stdout=subprocess.DEVNULL)
    postgres.run(values.create_table())
    for insert in values.inserts(random):
        postgres.run(insert)
        klamm.run(insert)
    rows = events.rows(random)
    postgres.run(f"{events.CREATE_TABLE}; {events.insert(rows)}")
    subprocess.run([os.environ["KLAMM"], "produce", "events"], input=events.as_lines(rows), text=True, check=True, capture_output=True)


def show(examples):
    for title, cases in sorted(examples.items()):
        query, outcome = min(cases, key=lambda case: len(case[0]))
        print(f"{title} ({len(cases)} times)\n    {query!r}\n    {outcome[:500]}")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("postgres", help="the connection string of a superuser")
    parser.add_argument("klamm", help="the connection string of a SQL worker")
    parser.add_argument("--seed", type=int, default=0)
    parser.add_argument("--steps", type=int, default=1500)
    parser.add_argument("--seconds", type=int, default=0, help="go on for at least this long")
    parser.add_argument("--zone", default="UTC", help="the time zone of both sessions")
    parser.add_argument("--refusals", action="store_true", help="also show an example of each refused form")
    options = parser.parse_args()
    Server(options.postgres).run("CREATE DATABASE oracle TEMPLATE template0 LC_COLLATE 'C' LC_CTYPE 'C.UTF-8'")
    postgres, klamm, random = Server(f"{options.postgres} dbname=oracle"), Server(options.klamm), Random(options.seed)
    load(postgres, klamm, random)
    for server in (postgres, klamm):
        server.set_zone(options.zone)
    checker, steps, end = Checker(postgres, klamm, random), 0, time.monotonic() + options.seconds
    while steps < options.steps or time.monotonic() < end:
        checker.step()
        steps += 1
    show(checker.refusals if options.refusals else {})
    show(checker.faults)
    print(f"seed {options.seed}, {steps} steps: {', '.join(f'{count} {name}' for name, count in checker.counts.most_common())}")
    # Refusing everything would pass otherwise.
    sys.exit(bool(checker.faults) or checker.counts["equal"] < 3 * checker.counts["refused"])


main()
