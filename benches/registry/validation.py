"""The broker's CPU time per record without schema validation, with a check of the id, and with a check of the payload."""

import struct
import time

import producer
import report
import schemas
import servers

CONFIG = "confluent.value.schema.validation"
MODES = ("false", "true", "payload")
ROUNDS = 3
# Records per batch, and per round. The batches are the largest that librdkafka and Java's producer make by default.
LOADS = ((960, 500_000), (15, 75_000))
RECORD_BYTES = 1024
# A record has so many longs, and as many strings.
FIELD_PAIRS = 10
# For the broker to open the new topic, and to remove the files of the last one.
PAUSE_SECONDS = 0.5
NO_ERROR, INVALID_RECORD = 0, 87


def schema():
    fields = [{"name": f"{kind}_{pair}", "type": kind} for pair in range(FIELD_PAIRS) for kind in ("long", "string")]
    return schemas.compact({"type": "record", "name": "Event", "fields": fields})


def record(schema_id):
    value = struct.pack(">bi", 0, schema_id)
    for pairs_left in range(FIELD_PAIRS, 0, -1):
        value += producer.varint(1_000_000 * pairs_left)
        # The length of a string takes two bytes.
        value += producer.sized(b"x" * ((RECORD_BYTES - len(value)) // pairs_left - 2))
    assert len(value) == RECORD_BYTES
    return value


def register(node, topic):
    with node.connect() as connection:
        return connection.register(f"{topic}-value", schema())[0]


def check_mode(node, topic, mode, schema_id):
    """Makes sure that the validation which is measured takes place."""
    for value, refusing in ((record(schema_id + 1), ("true", "payload")), (record(schema_id)[:-1], ("payload",))):
        expected = INVALID_RECORD if mode in refusing else NO_ERROR
        codes = producer.send(node.ports["kafka"], topic, producer.batch(value, 1))
        assert codes == {expected}, f"a bad record got the error code {codes} with {CONFIG}={mode}"


def cpu_seconds(node, mode, batch, times):
    topic = f"validation-{mode}"
    schema_id = register(node, topic)
    node.cli("topic", "create", topic, *([] if mode == "false" else ["--config", f"{CONFIG}={mode}"]))
    time.sleep(PAUSE_SECONDS)
    check_mode(node, topic, mode, schema_id)
    before = node.cpu_seconds()
    codes = producer.send(node.ports["kafka"], topic, batch, times)
    used = node.cpu_seconds() - before
    assert codes == {NO_ERROR}, f"good records got the error codes {codes} with {CONFIG}={mode}"
    node.cli("topic", "delete", topic)
    return used


def measure(node, per_batch, times):
    """Microseconds per record, by mode and round."""
    # A schema has the same id under all subjects.
    batch = producer.batch(record(register(node, "validation")), per_batch)
    # The first use of memory costs more, above all in a virtual machine.
    cpu_seconds(node, "false", batch, times)
    costs = {mode: [] for mode in MODES}
    for number in range(ROUNDS):
        first = number % len(MODES)
        for mode in MODES[first:] + MODES[:first]:
            costs[mode].append(cpu_seconds(node, mode, batch, times) / (times * per_batch) * 1e6)
    return costs


def run(setup):
    columns = {f"`{mode}`": {} for mode in MODES}
    [node] = servers.klamm(setup)
    with node:
        node.wait_for("/subjects")
        for per_batch, records in LOADS:
            costs = measure(node, per_batch, setup.scaled(records / per_batch))
            for mode, rows in zip(MODES, columns.values()):
                rows[f"batches of {per_batch}: CPU per record, µs"] = report.median_and_range(costs[mode], ".2f")
                more = [cost / plain - 1 for cost, plain in zip(costs[mode], costs["false"])]
                cell = "-" if mode == "false" else report.median_and_range(more, "+.0%")
                rows[f"batches of {per_batch}: compared with `false`"] = cell
    report.table(
        f"The broker's CPU time by `{CONFIG}`: uncompressed Avro records of 1 KiB with\n"
        f"{2 * FIELD_PAIRS} fields, one partition, acks=all, {ROUNDS} rounds in alternating order.",
        columns,
    )
