// Lines of stdin to a topic, or records of a topic to stdout, by kafkajs as its users have it.
// `transact` runs the transactions that tools-transactions.sh describes.
const { Kafka, CompressionTypes, logLevel } = require('kafkajs');

const codecs = { none: CompressionTypes.None, gzip: CompressionTypes.GZIP };
const [command, bootstrap, topic, ...rest] = process.argv.slice(2);
// With a mechanism it uses TLS and SASL. Node.js finds the authority in NODE_EXTRA_CA_CERTS.
const { SASL_MECHANISM: mechanism, SASL_USERNAME: username, SASL_PASSWORD: password } = process.env;
const security = mechanism ? { ssl: true, sasl: { mechanism: mechanism.toLowerCase(), username, password } } : {};
const kafka = new Kafka({ brokers: [bootstrap], logLevel: logLevel.ERROR, ...security });

async function produce(codec) {
  const lines = require('fs').readFileSync(0, 'utf8').split('\n').slice(0, -1);
  const producer = kafka.producer();
  await producer.connect();
  await producer.send({
    topic,
    compression: codecs[codec],
    messages: lines.map((value) => ({ value })),
  });
  await producer.disconnect();
}

async function consume(groupId, count) {
  const consumer = kafka.consumer({ groupId });
  await consumer.connect();
  await consumer.subscribe({ topic, fromBeginning: true });
  await new Promise((resolve, reject) => {
    consumer.on(consumer.events.CRASH, ({ payload }) => reject(payload.error));
    const eachMessage = async ({ partition, message }) => {
      console.log(message.value.toString());
      count -= 1;
      if (count === 0) {
        const offset = (BigInt(message.offset) + 1n).toString();
        await consumer.commitOffsets([{ topic, partition, offset }]);
        resolve();
      }
    };
    consumer.run({ autoCommit: false, eachMessage }).catch(reject);
  });
  await consumer.disconnect();
}

async function transact(name) {
  const connect = async () => {
    const producer = kafka.producer({ transactionalId: name, idempotent: true, maxInFlightRequests: 1 });
    await producer.connect();
    return producer;
  };
  const begin = async (producer, value, offset) => {
    const transaction = await producer.transaction();
    await transaction.send({ topic: `${name}-out`, messages: [{ value }] });
    if (offset) {
      const topics = [{ topic: `${name}-in`, partitions: [{ partition: 0, offset }] }];
      await transaction.sendOffsets({ consumerGroupId: name, topics });
    }
    return transaction;
  };
  const producer = await connect();
  await (await begin(producer, 'first', '1')).commit();
  await (await begin(producer, 'aborted', '2')).abort();
  const zombie = await begin(producer, 'zombie');
  const successor = await connect();
  const last = await begin(successor, 'last');
  await zombie.commit().catch((error) => console.log(error.type === 'INVALID_PRODUCER_EPOCH' ? 'fenced' : error));
  await last.commit();

  const consumer = kafka.consumer({ groupId: `${name}-reader`, readUncommitted: false, maxWaitTimeInMs: 100 });
  await consumer.connect();
  await consumer.subscribe({ topic: `${name}-out`, fromBeginning: true });
  await new Promise((resolve, reject) => {
    const eachMessage = async ({ message }) => {
      console.log(`${message.offset} ${message.value}`);
      if (message.value.toString() === 'last') resolve();
    };
    consumer.run({ eachMessage }).catch(reject);
  });
  await Promise.all([producer, successor, consumer].map((client) => client.disconnect()));
}

// Opens a transaction, says so, and commits it at the end of stdin.
async function commitLater() {
  const producer = kafka.producer({ transactionalId: topic, idempotent: true, maxInFlightRequests: 1 });
  await producer.connect();
  const transaction = await producer.transaction();
  await transaction.send({ topic, messages: [{ value: 'committed later' }] });
  console.log('open');
  await new Promise((resolve) => process.stdin.on('end', resolve).resume());
  await transaction.commit();
  await producer.disconnect();
}

const commands = {
  'commit-later': commitLater,
  produce: () => produce(rest[0]),
  consume: () => consume(rest[0], Number(rest[1])),
  transact: () => transact(topic),
};
commands[command]().catch((error) => {
  console.error(error);
  process.exit(1);
});
