"""read_bucket.py PORT PREFIX: reads the files of minio.sh's bucket with libraries that share no code with Klamm.

Prints a JSON object that has for each path its "records" and its "encryption". Values that JSON lacks become text that
names their type.
"""

import gzip
import io
import json
import os
import sys

import fastavro
import minio
import pyarrow.parquet


def records(path, contents):
    if path.endswith(".gz"):
        return records(path.removesuffix(".gz"), gzip.decompress(contents))
    if path.endswith(".avro"):
        return list(fastavro.reader(io.BytesIO(contents)))
    if path.endswith(".parquet"):
        return pyarrow.parquet.ParquetFile(io.BytesIO(contents)).read(use_threads=False).to_pylist()
    if path.endswith(".json"):
        return [json.loads(line) for line in contents.splitlines()]
    return [contents.decode()]


def describe(value):
    return f"{type(value).__name__} {value.hex() if isinstance(value, bytes) else value}"


def main():
    port, prefix = sys.argv[1:]
    key, secret = os.environ["MINIO_ROOT_USER"], os.environ["MINIO_ROOT_PASSWORD"]
    store = minio.Minio(f"127.0.0.1:{port}", access_key=key, secret_key=secret, secure=False, region="us-east-1")
    files = {}
    for entry in store.list_objects("archive", prefix=prefix, recursive=True):
        response = store.get_object("archive", entry.object_name)
        files[entry.object_name] = {
            "records": records(entry.object_name, response.read()),
            "encryption": response.headers.get("x-amz-server-side-encryption"),
        }
    json.dump(files, sys.stdout, default=describe)


main()
