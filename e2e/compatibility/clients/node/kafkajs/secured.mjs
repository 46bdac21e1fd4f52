// Produces and consumes through a secured listener. See round_trip in security/programs.py.
// Usage: secured.mjs SETTINGS_JSON TOPIC COUNT INTERVAL_MS
import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import kafkajs from 'kafkajs'

const [json, topic] = process.argv.slice(2)
const [count, intervalMs] = process.argv.slice(4).map(Number)
const settings = JSON.parse(json)
const file = name => settings[name] && readFileSync(settings[name])

const kafka = new kafkajs.Kafka({
  brokers: settings['bootstrap.servers'].split(','),
  ssl: settings['security.protocol'].endsWith('SSL') && {
    ca: file('ssl.ca.location'),
    cert: file('ssl.certificate.location'),
    key: file('ssl.key.location')
  },
  sasl: settings['sasl.mechanism'] && {
    mechanism: settings['sasl.mechanism'].toLowerCase(),
    username: settings['sasl.username'],
    password: settings['sasl.password'],
    oauthBearerProvider: async () => ({ value: settings.token })
  },
  connectionTimeout: 10000,
  // The default of ten seconds exceeds the session lifetime in the tests.
  reauthenticationThreshold: 1000,
  logLevel: kafkajs.logLevel.WARN,
  logCreator: () => entry => console.error(JSON.stringify(entry.log))
})

const producer = kafka.producer({
  createPartitioner: kafkajs.Partitioners.DefaultPartitioner,
  retry: { retries: 0 }
})
await producer.connect()
for (let number = 0; number < count; number++) {
  await producer.send({ topic, messages: [{ value: String(number) }] })
  await sleep(intervalMs)
}
await producer.disconnect()

const consumer = kafka.consumer({ groupId: topic, maxWaitTimeInMs: 50 })
await consumer.connect()
await consumer.subscribe({ topic, fromBeginning: true })
await new Promise((resolve, reject) => {
  let read = 0
  const eachMessage = async ({ message }) => {
    console.log(message.value.toString())
    if (++read === count) resolve()
  }
  consumer.run({ autoCommit: false, eachMessage }).catch(reject)
})
await consumer.commitOffsets([{ topic, partition: 0, offset: String(count) }])
await consumer.disconnect()
