// Two libraries for Node.js at their defaults, which write or read records with a schema:
//
//     node schemas.js confluent|kafkajs write|read AVRO|JSON|PROTOBUF BROKERS REGISTRY TOPIC COUNT
//
// Reading prints each record as a line of JSON.

const { Kafka, logLevel } = require('kafkajs')
const confluent = require('@confluentinc/schemaregistry')
const { SchemaRegistry } = require('@kafkajs/confluent-schema-registry')

const schemas = {
  AVRO: `{"type": "record", "name": "Order", "fields": [
    {"name": "id", "type": "long"},
    {"name": "note", "type": ["null", "string"], "default": null}]}`,
  JSON: `{"title": "Order", "type": "object",
    "properties": {"id": {"type": "integer"}, "note": {"type": "string"}}, "required": ["id"]}`,
  PROTOBUF: 'syntax = "proto3"; message Order { int64 id = 1; string note = 2; }',
}

// Returns functions that encode and decode values of the topic.
async function confluentCodec(type, url, topic) {
  const client = confluent.SchemaRegistryClient.newClient({ baseURLs: [url] })
  const value = confluent.SerdeType.VALUE
  const name = type[0] + type.slice(1).toLowerCase()
  const reader = new confluent[`${name}Deserializer`](client, value, {})
  return {
    encode: async order => {
      await client.register(`${topic}-value`, { schema: schemas[type], schemaType: type })
      const writer = new confluent[`${name}Serializer`](client, value, { useLatestVersion: true })
      return writer.serialize(topic, order)
    },
    decode: data => reader.deserialize(topic, data),
  }
}

async function kafkajsCodec(type, url, topic) {
  // The one setting that isn't a default. The library knows only draft 7 of JSON Schema, and would refuse the
  // schemas of confluent-kafka-go, which name draft 2020-12. It still validates the records.
  const registry = new SchemaRegistry({ host: url }, { JSON: { validateSchema: false } })
  return {
    encode: async order => {
      const { id } = await registry.register({ type, schema: schemas[type] }, { subject: `${topic}-value` })
      return registry.encode(id, order)
    },
    decode: data => registry.decode(data),
  }
}

async function main(library, action, type, brokers, url, topic, count) {
  const codec = await (library === 'confluent' ? confluentCodec : kafkajsCodec)(type, url, topic)
  const kafka = new Kafka({ brokers: brokers.split(','), logLevel: logLevel.ERROR })
  if (action === 'write') {
    const producer = kafka.producer()
    await producer.connect()
    for (let id = 1; id <= count; id++) {
      const value = await codec.encode({ id, note: `${id} Fässer` })
      await producer.send({ topic, messages: [{ value, partition: 0 }] })
    }
    return producer.disconnect()
  }
  // Disconnecting waits for the last fetch, five seconds by default.
  const consumer = kafka.consumer({ groupId: `${topic}-${library}`, maxWaitTimeInMs: 100 })
  await consumer.connect()
  await consumer.subscribe({ topic, fromBeginning: true })
  let left = Number(count)
  await new Promise(done =>
    consumer.run({
      eachMessage: async ({ message }) => {
        const { id, note } = await codec.decode(message.value)
        if (left > 0) console.log(JSON.stringify({ id: Number(id), note }))
        if (--left === 0) done()
      },
    }),
  )
  return consumer.disconnect()
}

main(...process.argv.slice(2)).catch(error => {
  console.error(error)
  process.exit(1)
})
