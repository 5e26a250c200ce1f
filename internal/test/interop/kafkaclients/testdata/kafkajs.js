// Test client that uses kafkajs. It takes the commands described in common.py.

const assert = require("node:assert")
const { Kafka, CompressionTypes, logLevel } = require("kafkajs")

function numbered(n) {
  return {
    key: n % 7 === 0 ? null : `key ${n}`,
    value: n % 11 === 0 && n % 7 !== 0 ? null : `a value that compresses well, well, well, and has the number ${n}`,
    headers: { n: String(n), empty: "" },
  }
}

const text = (b) => (b === null ? null : b.toString())

async function produce(kafka, topic, codec, from, to) {
  const producer = kafka.producer({ idempotent: true })
  await producer.connect()
  for (let n = from; n < to; n += 1000) {
    const messages = Array.from({ length: Math.min(1000, to - n) }, (_, i) => numbered(n + i))
    await producer.send({ topic, compression: codec === "gzip" ? CompressionTypes.GZIP : CompressionTypes.None, messages })
  }
  await producer.disconnect()
}

async function consume(kafka, topic, groupId) {
  const consumer = kafka.consumer({ groupId, sessionTimeout: 6000, heartbeatInterval: 500, maxWaitTimeInMs: 200 })
  await consumer.connect()
  await consumer.subscribe({ topics: [topic], fromBeginning: true })
  await consumer.run({
    autoCommitInterval: 100,
    eachMessage: async ({ partition, message: m }) => {
      const Headers = Object.entries(m.headers).map(([name, value]) => [name, text(value)])
      console.log(JSON.stringify({ Partition: partition, Offset: Number(m.offset), Key: text(m.key), Value: text(m.value), Headers }))
    },
  })
  await new Promise((ended) => process.stdin.resume().on("end", ended))
  await consumer.disconnect()
}

async function offset(kafka, topic, ms) {
  const admin = kafka.admin()
  await admin.connect()
  const found = await admin.fetchTopicOffsetsByTimestamp(topic, ms)
  console.log(found.find((p) => p.partition === 0).offset)
  await admin.disconnect()
}

async function transact(kafka, topic, inputs) {
  const start = async () => {
    const producer = kafka.producer({ transactionalId: "writer", idempotent: true, maxInFlightRequests: 1 })
    await producer.connect()
    return producer
  }
  const begin = async (producer, value) => {
    const transaction = await producer.transaction()
    await transaction.send({ topic: "out", messages: [{ value }] })
    return transaction
  }
  const first = await start()
  await (await begin(first, "committed")).commit()
  await (await begin(first, "aborted")).abort()
  const fenced = await begin(first, "fenced")
  const second = await start()
  await (await begin(second, "aborted")).abort() // only a transaction initializes a producer
  await assert.rejects(fenced.commit(), { type: "INVALID_PRODUCER_EPOCH" })

  const consumer = kafka.consumer({ groupId: "copier", maxWaitTimeInMs: 200 })
  await consumer.connect()
  await consumer.subscribe({ topics: [topic], fromBeginning: true })
  await new Promise((done) => consumer.run({
    autoCommit: false,
    eachMessage: async ({ partition, message }) => {
      const transaction = await begin(second, message.value)
      await transaction.sendOffsets({ consumerGroupId: "copier", topics: [{ topic, partitions: [{ partition, offset: String(Number(message.offset) + 1) }] }] })
      await transaction.commit()
      if (--inputs === 0) done()
    },
  }))
  await Promise.all([consumer, first, second].map((client) => client.disconnect()))
}

const [command, addr, topic, ...rest] = process.argv.slice(2)
const kafka = new Kafka({ brokers: [addr], logLevel: logLevel.NOTHING })
const run = {
  produce: async () => {
    for (let i = 0; i < rest.length; i += 3) await produce(kafka, topic, rest[i], Number(rest[i + 1]), Number(rest[i + 2]))
  },
  consume: () => consume(kafka, topic, rest[0]),
  transact: () => transact(kafka, topic, Number(rest[0])),
  offset: () => offset(kafka, topic, Number(rest[0])),
}
run[command]().catch((problem) => {
  console.error(problem)
  process.exit(1)
})
