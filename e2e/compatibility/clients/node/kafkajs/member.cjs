// A consumer group member that reports its events on standard output.
// See groups/member.py for the arguments and the output format.
const { Kafka, logLevel, AssignerProtocol: { MemberAssignment, MemberMetadata } } = require('kafkajs')

const [bootstrap, groupId, name, topics, assignor, sessionMs] = process.argv.slice(2)
const report = (...words) => process.stdout.write(words.join(' ') + '\n')
let generation = -1

// KafkaJS has no assignor in common with the other clients, so this implements "range". As the
// leader, it assigns only the topics that it subscribes to itself.
const range = ({ cluster }) => ({
  name: assignor,
  version: 1,
  async assign({ members, topics: subscribed }) {
    const assignments = new Map(members.map(({ memberId }) => [memberId, {}]))
    for (const topic of subscribed) {
      const subscribers = members
        .filter(({ memberMetadata }) => MemberMetadata.decode(memberMetadata).topics.includes(topic))
        .map(({ memberId }) => memberId)
        .sort()
      const partitions = cluster.findTopicPartitionMetadata(topic).map(p => p.partitionId).sort((a, b) => a - b)
      const perMember = Math.floor(partitions.length / subscribers.length)
      const remainder = partitions.length % subscribers.length
      subscribers.forEach((member, i) => {
        const start = i * perMember + Math.min(i, remainder)
        assignments.get(member)[topic] = partitions.slice(start, start + perMember + (i < remainder ? 1 : 0))
      })
    }
    return [...assignments].map(([memberId, assignment]) => ({
      memberId,
      memberAssignment: MemberAssignment.encode({ version: 0, assignment }),
    }))
  },
  protocol: ({ topics: subscribed }) => ({ name: assignor, metadata: MemberMetadata.encode({ version: 0, topics: subscribed }) }),
})

// KafkaJS exposes the generation only in its log messages.
const logCreator = () => ({ level, log }) => {
  if (log.message === 'Received assignment' || log.message === 'Received invalid assignment') generation = log.generationId
  if (level <= logLevel.WARN) process.stderr.write(`${log.message} ${log.error || ''}\n`)
}

async function main() {
  const kafka = new Kafka({ clientId: name, brokers: [bootstrap], logLevel: logLevel.DEBUG, logCreator, retry: { retries: 100, maxRetryTime: 2000 } })
  const consumer = kafka.consumer({
    groupId,
    partitionAssigners: [range],
    sessionTimeout: Number(sessionMs),
    heartbeatInterval: 500,
    metadataMaxAge: 2000,
    maxWaitTimeInMs: 200,
    allowAutoTopicCreation: false,
  })
  consumer.on(consumer.events.GROUP_JOIN, ({ payload }) => {
    const partitions = Object.entries(payload.memberAssignment).flatMap(([topic, ids]) => ids.map(p => `${topic}:${p}`))
    report('assigned', generation, payload.memberId, partitions.join(',') || '-')
  })
  const startConsumer = async () => {
    await consumer.connect()
    await consumer.subscribe({ topics: topics.split(','), fromBeginning: true })
    await consumer.run({
      autoCommit: false,
      eachBatchAutoResolve: false,
      eachBatch: async ({ batch: { topic, partition, messages }, resolveOffset, heartbeat, isStale, isRunning }) => {
        if (isStale() || !isRunning()) return
        const readGeneration = generation
        const last = messages[messages.length - 1].offset
        report('read', readGeneration, topic, partition, messages[0].offset, last)
        const offset = (BigInt(last) + 1n).toString()
        try {
          await consumer.commitOffsets([{ topic, partition, offset, metadata: `by ${name}` }])
          report('committed', readGeneration, topic, partition, offset)
        } catch (error) {
          report('refused', error.type || error.name)
          throw error
        }
        resolveOffset(last)
        await heartbeat()
      },
    })
  }
  // KafkaJS does not restart itself when it cannot find the coordinator, which is the first error
  // it sees during a broker shutdown. The application has to restart it.
  const restart = () => startConsumer().catch(() => setTimeout(restart, 1000))
  consumer.on(consumer.events.CRASH, ({ payload }) => {
    if (!payload.restart) setTimeout(restart, 1000)
  })
  await startConsumer()
  const leave = async () => {
    await consumer.disconnect()
    report('left')
    process.exit(0)
  }
  process.stdin.once('data', leave)
  process.stdin.once('end', leave)
}

main().catch(error => {
  process.stderr.write(`${error.stack}\n`)
  process.exit(1)
})
