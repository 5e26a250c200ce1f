// The login program for kafkajs. See login_test.go.

const fs = require("fs")
const { Kafka, logLevel } = require("kafkajs")

async function main(addr, topic, caFile, mechanism, username, password) {
  const kafka = new Kafka({
    brokers: [addr],
    ssl: { ca: fs.readFileSync(caFile) },
    sasl: { mechanism, username, password },
    connectionTimeout: 30000,
    logLevel: logLevel.NOTHING,
  })
  const producer = kafka.producer()
  await producer.connect()
  await producer.send({ topic, messages: [{ value: "hello" }] })
  await producer.disconnect()

  const consumer = kafka.consumer({ groupId: topic, maxWaitTimeInMs: 100 })
  await consumer.connect()
  await consumer.subscribe({ topics: [topic], fromBeginning: true })
  const { partition, message } = await new Promise((resolve, reject) =>
    consumer.run({ autoCommit: false, eachMessage: async (payload) => resolve(payload) }).catch(reject),
  )
  await consumer.commitOffsets([{ topic, partition, offset: String(Number(message.offset) + 1) }])
  await consumer.disconnect()
  console.log(message.value.toString())
}

main(...process.argv.slice(2)).catch((problem) => {
  console.error(problem)
  process.exit(1)
})
