"""The schemas with which the registries are filled."""

import json

VERSIONS_PER_SUBJECT = 10
DESCRIPTION = f"Avro schemas of about 1 KB, all different, {VERSIONS_PER_SUBJECT} versions per subject"


def compact(value):
    return json.dumps(value, separators=(",", ":"))


def versions(count):
    """Yields subject, version and text. Each version adds a field with a default."""
    for number in range(count):
        subject, added = divmod(number, VERSIONS_PER_SUBJECT)
        fields = [{"name": f"field_{field}", "type": "string", "default": ""} for field in range(15 + added)]
        yield f"topic-{subject}-value", added + 1, compact({"type": "record", "name": f"R{subject}", "fields": fields})
