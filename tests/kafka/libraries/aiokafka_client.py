"""Lines of stdin to a topic, or records of a topic to stdout, by aiokafka as its users have it.

`transact` runs the transactions that tools-transactions.sh describes.
"""

import asyncio
import sys

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition
from aiokafka.errors import ProducerFenced
from security import security


async def produce(bootstrap, topic, codec):
    compression = None if codec == "none" else codec
    async with AIOKafkaProducer(
        bootstrap_servers=bootstrap, compression_type=compression, **security()
    ) as producer:
        sent = [await producer.send(topic, line.rstrip(b"\n")) for line in sys.stdin.buffer]
        await asyncio.gather(*sent)


async def consume(bootstrap, topic, group, count):
    async with AIOKafkaConsumer(
        topic,
        bootstrap_servers=bootstrap,
        group_id=group,
        auto_offset_reset="earliest",
        enable_auto_commit=False,
        **security(),
    ) as consumer:
        for _ in range(int(count)):
            message = await consumer.getone()
            sys.stdout.buffer.write(message.value + b"\n")
        await consumer.commit()


async def transact(bootstrap, name):
    def new_producer():
        return AIOKafkaProducer(bootstrap_servers=bootstrap, transactional_id=name)

    async def begin(producer, value, offset=None):
        await producer.begin_transaction()
        await producer.send_and_wait(f"{name}-out", value)
        if offset is not None:
            offsets = {TopicPartition(f"{name}-in", 0): offset}
            await producer.send_offsets_to_transaction(offsets, name)

    async with new_producer() as producer:
        await begin(producer, b"first", 1)
        await producer.commit_transaction()
        await begin(producer, b"aborted", 2)
        await producer.abort_transaction()
        await begin(producer, b"zombie")
        async with new_producer() as successor:
            try:
                await producer.commit_transaction()
            except ProducerFenced:
                print("fenced")
            await begin(successor, b"last")
            await successor.commit_transaction()

    async with AIOKafkaConsumer(
        f"{name}-out",
        bootstrap_servers=bootstrap,
        auto_offset_reset="earliest",
        isolation_level="read_committed",
    ) as consumer:
        async for message in consumer:
            print(message.offset, message.value.decode())
            if message.value == b"last":
                break


commands = {"produce": produce, "consume": consume, "transact": transact}
asyncio.run(commands[sys.argv[1]](*sys.argv[2:]))
