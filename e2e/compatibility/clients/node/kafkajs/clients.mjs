// Checks the behavior that KafkaJS expects of a Kafka broker.
// Usage: clients.mjs BOOTSTRAP
import { createRequire } from 'node:module'
import zlib from 'node:zlib'
import kafkajs from 'kafkajs'
import lz4 from 'lz4-napi'
import snappy from 'snappyjs'
import {
  COMPRESSIONS,
  generate,
  eventually,
  expect,
  uniqueName,
  randomBytes,
  WAIT_TIMEOUT_MS,
  expectError as expectErrorWith,
  runCheck,
  withTimeout
} from '../checks.mjs'
import { checkTransactions } from './transactions.mjs'

const {
  Kafka,
  logLevel,
  CompressionTypes,
  CompressionCodecs,
  ConfigResourceTypes,
  Partitioners,
  AssignerProtocol
} = kafkajs
const [bootstrap] = process.argv.slice(2)
console.log(`# KafkaJS ${createRequire(import.meta.url)('kafkajs/package.json').version}`)

// KafkaJS includes only gzip, so the other codecs are registered here. The Java client writes
// snappy in the xerial block format, which the decoder must also accept.
const XERIAL = Buffer.from([0x82, 0x53, 0x4e, 0x41, 0x50, 0x50, 0x59, 0])
const codec = (compress, decompress) => () => ({
  compress: async encoder => compress(encoder.buffer),
  decompress: async bytes => decompress(bytes)
})
function decompressSnappy(bytes) {
  if (!bytes.subarray(0, 8).equals(XERIAL)) return Buffer.from(snappy.uncompress(bytes))
  const blocks = []
  for (let at = 16; at < bytes.length;) {
    const length = bytes.readUInt32BE(at)
    blocks.push(Buffer.from(snappy.uncompress(bytes.subarray(at + 4, at + 4 + length))))
    at += 4 + length
  }
  return Buffer.concat(blocks)
}
CompressionCodecs[CompressionTypes.Snappy] = codec(
  bytes => Buffer.from(snappy.compress(bytes)),
  decompressSnappy
)
CompressionCodecs[CompressionTypes.LZ4] = codec(lz4.compressFrame, lz4.decompressFrame)
CompressionCodecs[CompressionTypes.ZSTD] = codec(
  b => zlib.zstdCompressSync(b),
  b => zlib.zstdDecompressSync(b)
)
const types = {
  none: CompressionTypes.None,
  gzip: CompressionTypes.GZIP,
  snappy: CompressionTypes.Snappy,
  lz4: CompressionTypes.LZ4,
  zstd: CompressionTypes.ZSTD
}

const kafka = new Kafka({
  clientId: 'kafkajs',
  brokers: [bootstrap],
  logLevel: logLevel.NOTHING,
  retry: { retries: 5, initialRetryTime: 100, maxRetryTime: 1000 }
})
const admin = kafka.admin()
await admin.connect()

// Extracts the Kafka error name, which may be nested in a retry error or an aggregate error.
const errorCodeOf = thrown =>
  thrown.type ??
  thrown.errors?.[0]?.type ??
  thrown.groups?.[0]?.error?.type ??
  thrown.partitions?.[0]?.error?.type ??
  (thrown.cause ? errorCodeOf(thrown.cause) : thrown.name)
const expectError = (expected, body) => expectErrorWith(expected, errorCodeOf, body)
// Disables retention for topics with old record timestamps. Otherwise Kafka would delete those
// records at an unpredictable time.
const NO_RETENTION = { 'retention.ms': '-1' }

async function createTestTopic(hint, numPartitions = 1, config = {}) {
  const created = uniqueName('kafkajs', hint)
  const configEntries = Object.entries(config).map(([key, value]) => ({ name: key, value }))
  await admin.createTopics({
    waitForLeaders: true,
    topics: [{ topic: created, numPartitions, replicationFactor: 1, configEntries }]
  })
  // Kafka's controller responds before the broker has become the partition leader.
  await eventually('every partition has a leader', async () => {
    try {
      return (await admin.fetchTopicOffsets(created)).length === numPartitions
    } catch {
      return false
    }
  })
  return created
}

async function send(testTopic, messages, { compression = 'none', acks = -1, ...settings } = {}) {
  const producer = kafka.producer({
    createPartitioner: Partitioners.DefaultPartitioner,
    ...settings
  })
  await producer.connect()
  try {
    return await producer.send({
      topic: testTopic,
      messages,
      compression: types[compression],
      acks
    })
  } finally {
    await producer.disconnect()
  }
}

const numberedRecords = (n, partition = 0) =>
  generate(n, i => ({ partition, key: `k${i}`, value: `v${i}` }))

// Starts a group member. KafkaJS can consume only as part of a group.
async function startMember(
  groupId,
  testTopic,
  { fromBeginning = true, run = {}, ...settings } = {}
) {
  const consumer = kafka.consumer({
    groupId,
    maxWaitTimeInMs: 100,
    heartbeatInterval: 500,
    metadataMaxAge: 2000,
    sessionTimeout: 10_000,
    rebalanceTimeout: 10_000,
    ...settings
  })
  const received = []
  const joined = { partitions: [], generation: 0 }
  consumer.on(consumer.events.GROUP_JOIN, ({ payload }) => {
    joined.partitions = Object.values(payload.memberAssignment).flat()
    joined.generation++
    joined.id = payload.memberId
  })
  await consumer.connect()
  for (const one of [testTopic].flat()) await consumer.subscribe({ topic: one, fromBeginning })
  await consumer.run({
    eachMessage: async ({ topic, partition, message }) => {
      received.push({ topic, partition, ...message })
    },
    ...run
  })
  await eventually('the member has joined', () => joined.generation > 0)
  return {
    consumer,
    received,
    joined,
    close: () => withTimeout(WAIT_TIMEOUT_MS, 'the member leaves', consumer.disconnect())
  }
}

async function read(testTopic, n, settings = {}) {
  const reader = await startMember(uniqueName('kafkajs', 'reader'), testTopic, settings)
  try {
    await eventually(
      `${n} records are consumed from ${testTopic}`,
      () => reader.received.length >= n
    )
    return reader.received
  } finally {
    await reader.close()
  }
}

const valueText = message => message.value && message.value.toString()

for (const compression of COMPRESSIONS) {
  await runCheck(
    `${compression}: keys, values, headers, timestamps and order are preserved`,
    async () => {
      const testTopic = await createTestTopic(compression, 1, NO_RETENTION)
      const sent = generate(200, i => ({
        partition: 0,
        timestamp: String(1_600_000_000_000 + ((i * 37) % 101)),
        headers: Object.fromEntries(
          generate(i % 4, h => [
            `h${h}`,
            h === 2 ? [Buffer.from('twice'), Buffer.from(`${i}`)] : Buffer.from(`h${i}${h}`)
          ])
        ),
        key: i % 5 === 1 ? null : Buffer.from(i % 7 === 0 ? '' : `key${i}`),
        value:
          i % 5 === 2
            ? null
            : i % 13 === 0
              ? Buffer.alloc(0)
              : Buffer.concat([randomBytes(i * 10), Buffer.alloc(i * 10)])
      }))
      await send(testTopic, sent, { compression })
      const received = await read(testTopic, 200)
      sent.forEach((produced, i) => {
        const { offset, key, value, headers, timestamp } = received[i]
        expect(
          `record ${i}`,
          {
            offset: String(i),
            key: produced.key,
            value: produced.value,
            headers: produced.headers,
            timestamp: produced.timestamp
          },
          { offset, key, value, headers: { ...headers }, timestamp }
        )
      })
    }
  )

  await runCheck(`${compression}: a 1 MB record is consumed unchanged`, async () => {
    const testTopic = await createTestTopic(compression)
    const value = randomBytes(1_000_000)
    await send(testTopic, [{ value }], { compression })
    expect('the value is unchanged', true, (await read(testTopic, 1))[0].value.equals(value))
  })
}

for (const [label, settings] of [
  ['acks=1', { acks: 1 }],
  ['acks=-1', {}],
  ['idempotent', { idempotent: true, maxInFlightRequests: 1 }]
]) {
  await runCheck(`${label}: base offsets are reported and records keep their order`, async () => {
    const testTopic = await createTestTopic('acks')
    const producer = kafka.producer({
      createPartitioner: Partitioners.DefaultPartitioner,
      ...settings
    })
    await producer.connect()
    const response = []
    try {
      for (let i = 0; i < 50; i++)
        response.push(
          (
            await producer.send({
              topic: testTopic,
              acks: settings.acks ?? -1,
              messages: numberedRecords(20)
            })
          )[0].baseOffset
        )
    } finally {
      await producer.disconnect()
    }
    expect(
      'base offsets',
      generate(50, i => String(i * 20)),
      response
    )
    expect(
      'values',
      generate(1000, i => `v${i % 20}`),
      (await read(testTopic, 1000)).map(valueText)
    )
  })
}

await runCheck('acks=0: records are stored in order', async () => {
  const testTopic = await createTestTopic('acks')
  await send(testTopic, numberedRecords(100), { acks: 0 })
  expect(
    'values',
    generate(100, i => `v${i}`),
    (await read(testTopic, 100)).map(valueText)
  )
})

await runCheck('one produce request can write to several topics', async () => {
  const [one, two] = [await createTestTopic('many', 2), await createTestTopic('many')]
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })
  await producer.connect()
  const response = await producer.sendBatch({
    topicMessages: [
      { topic: one, messages: [...numberedRecords(3, 0), ...numberedRecords(2, 1)] },
      { topic: two, messages: numberedRecords(4) }
    ]
  })
  await producer.disconnect()
  expect(
    'produce result',
    [`${one}:0:0`, `${one}:1:0`, `${two}:0:0`],
    response.map(t => `${t.topicName}:${t.partition}:${t.baseOffset}`).sort()
  )
  expect('records', [5, 4], [(await read(one, 5)).length, (await read(two, 4)).length])
})

await runCheck('each key maps to one partition, and the keys cover all partitions', async () => {
  const testTopic = await createTestTopic('keys', 4)
  await send(
    testTopic,
    generate(400, i => ({ key: `key${i % 40}`, value: 'v' }))
  )
  const partitionsByKey = {}
  for (const { key, partition } of await read(testTopic, 400))
    (partitionsByKey[key] ??= new Set()).add(partition)
  expect(
    'each key maps to one partition',
    true,
    Object.values(partitionsByKey).every(some => some.size === 1)
  )
  expect('partitions', 4, new Set(Object.values(partitionsByKey).flatMap(some => [...some])).size)
})

await runCheck('a record larger than max.message.bytes fails with MESSAGE_TOO_LARGE', async () => {
  const testTopic = await createTestTopic('large')
  await expectError('MESSAGE_TOO_LARGE', () => send(testTopic, [{ value: randomBytes(1_100_000) }]))
  expect(
    'offset of the next record',
    '0',
    (await send(testTopic, [{ value: 'small' }]))[0].baseOffset
  )
})

await runCheck(
  'LogAppendTime puts the broker time in the record and the produce response',
  async () => {
    const testTopic = await createTestTopic('append-time', 1, {
      'message.timestamp.type': 'LogAppendTime'
    })
    const before = Date.now()
    for (const compression of COMPRESSIONS) {
      const [response] = await send(testTopic, [{ value: 'v', timestamp: '1000' }], { compression })
      expect(
        'the reported timestamp is the current time',
        true,
        before <= Number(response.logAppendTime) && Number(response.logAppendTime) <= Date.now()
      )
    }
    for (const { timestamp } of await read(testTopic, 5))
      expect(
        'the timestamp is the current time',
        true,
        before <= Number(timestamp) && Number(timestamp) <= Date.now()
      )
  }
)

await runCheck('by default, a timestamp two hours ahead fails with INVALID_TIMESTAMP', async () => {
  const testTopic = await createTestTopic('ahead')
  await expectError('INVALID_TIMESTAMP', () =>
    send(testTopic, [{ value: 'v', timestamp: String(Date.now() + 7_200_000) }])
  )
})

await runCheck(
  '50 partitions each keep their order, with no lost or duplicate records',
  async () => {
    const testTopic = await createTestTopic('fifty', 50)
    await send(
      testTopic,
      generate(3000, i => ({ partition: i % 50, value: String(i) })),
      { compression: 'lz4' }
    )
    const seen = generate(50, () => [])
    for (const message of await read(testTopic, 3000))
      seen[message.partition].push(Number(valueText(message)))
    expect(
      'values',
      generate(50, p => generate(60, i => i * 50 + p)),
      seen
    )
  }
)

await runCheck('producing to a missing topic auto-creates it', async () => {
  const testTopic = uniqueName('kafkajs', 'auto-created')
  expect('offset', '0', (await send(testTopic, [{ value: 'v' }]))[0].baseOffset)
  expect('value', 'v', valueText((await read(testTopic, 1))[0]))
})

await runCheck(
  'after a seek, consumption continues at exactly that offset, even mid-batch',
  async () => {
    const testTopic = await createTestTopic('seek')
    await send(testTopic, numberedRecords(100), { compression: 'gzip' })
    const reader = await startMember(uniqueName('kafkajs', 'group'), testTopic)
    try {
      await eventually('all records are consumed', () => reader.received.length === 100)
      for (const offset of [57, 3, 99, 0]) {
        reader.received.length = 0
        reader.consumer.seek({ topic: testTopic, partition: 0, offset: String(offset) })
        await eventually(
          `all records from offset ${offset} are consumed`,
          () => reader.received.length === 100 - offset
        )
        expect(
          'first record',
          [String(offset), `v${offset}`],
          [reader.received[0].offset, valueText(reader.received[0])]
        )
      }
    } finally {
      await reader.close()
    }
  }
)

await runCheck(
  'a paused partition returns no records until resumed, while others continue',
  async () => {
    const testTopic = await createTestTopic('pause', 2)
    const reader = await startMember(uniqueName('kafkajs', 'group'), testTopic)
    try {
      reader.consumer.pause([{ topic: testTopic, partitions: [0] }])
      await send(testTopic, [...numberedRecords(5, 0), ...numberedRecords(5, 1)])
      await eventually('five records are consumed', () => reader.received.length >= 5)
      expect(
        'partitions',
        [1, 1, 1, 1, 1],
        reader.received.map(m => m.partition)
      )
      reader.consumer.resume([{ topic: testTopic, partitions: [0] }])
      await eventually('five more records are consumed', () => reader.received.length === 10)
      expect(
        'partitions',
        [0, 0, 0, 0, 0],
        reader.received.slice(5).map(m => m.partition)
      )
    } finally {
      await reader.close()
    }
  }
)

await runCheck('a new group without fromBeginning receives only new records', async () => {
  const testTopic = await createTestTopic('latest')
  await send(testTopic, numberedRecords(10))
  const reader = await startMember(uniqueName('kafkajs', 'group'), testTopic, {
    fromBeginning: false
  })
  try {
    // KafkaJS resolves the end offset on its first fetch and emits no event for it, so keep
    // producing until a record arrives.
    await eventually('a record produced after joining is consumed', async () => {
      await send(testTopic, [{ value: 'new' }])
      return reader.received.length > 0
    })
    expect(
      'first record',
      [true, 'new'],
      [Number(reader.received[0].offset) >= 10, valueText(reader.received[0])]
    )
  } finally {
    await reader.close()
  }
})

await runCheck('a group with an out-of-range offset resets to the beginning', async () => {
  const testTopic = await createTestTopic('range')
  await send(testTopic, numberedRecords(10))
  const group = uniqueName('kafkajs', 'group')
  await admin.setOffsets({
    groupId: group,
    topic: testTopic,
    partitions: [{ partition: 0, offset: '1000' }]
  })
  const reader = await startMember(group, testTopic)
  try {
    await eventually('all records are consumed', () => reader.received.length === 10)
    expect('first record', '0', reader.received[0].offset)
  } finally {
    await reader.close()
  }
})

for (const readUncommitted of [true, false]) {
  await runCheck(
    `readUncommitted=${readUncommitted} returns all non-transactional records and the high watermark`,
    async () => {
      const testTopic = await createTestTopic('committed')
      await send(testTopic, numberedRecords(50))
      let high
      const reader = await startMember(uniqueName('kafkajs', 'group'), testTopic, {
        readUncommitted,
        run: {
          eachMessage: null,
          eachBatch: async ({ batch, resolveOffset }) => {
            high = batch.highWatermark
            batch.messages.forEach(m => {
              reader.received.push(m)
              resolveOffset(m.offset)
            })
          }
        }
      })
      try {
        await eventually('all records are consumed', () => reader.received.length === 50)
        expect('high watermark', '50', high)
      } finally {
        await reader.close()
      }
    }
  )
}

await runCheck('long polling returns a new record well before maxWaitTimeInMs', async () => {
  const testTopic = await createTestTopic('long-poll')
  const reader = await startMember(uniqueName('kafkajs', 'group'), testTopic, {
    maxWaitTimeInMs: 20_000,
    sessionTimeout: 60_000
  })
  try {
    for (let i = 1; i <= 3; i++) {
      const start = Date.now()
      await send(testTopic, [{ value: `v${i}` }])
      await eventually('the record arrives', () => reader.received.length === i)
      expect('the record arrived within 5 s', true, Date.now() - start < 5000)
    }
  } finally {
    await reader.close()
  }
})

await runCheck('a batch larger than every fetch size limit is still delivered', async () => {
  const testTopic = await createTestTopic('tight', 3)
  await send(
    testTopic,
    generate(3, partition => ({ partition, value: randomBytes(50_000) }))
  )
  expect(
    'partitions',
    [0, 1, 2],
    (await read(testTopic, 3, { maxBytesPerPartition: 1, maxBytes: 1 }))
      .map(m => m.partition)
      .sort()
  )
})

await runCheck(
  'the admin client returns watermarks and looks up timestamps; a timestamp after the last record maps to the end offset',
  async () => {
    const testTopic = await createTestTopic('times', 2, NO_RETENTION)
    await send(
      testTopic,
      generate(30, i => ({ partition: 0, value: `v${i}`, timestamp: String(10_000 + 100 * i) }))
    )
    const sorted = (await admin.fetchTopicOffsets(testTopic)).sort(
      (a, b) => a.partition - b.partition
    )
    expect(
      'low and high watermarks',
      [
        ['0', '30'],
        ['0', '0']
      ],
      sorted.map(p => [p.low, p.high])
    )
    for (const [time, offset] of [
      [1, '0'],
      [10_000, '0'],
      [10_001, '1'],
      [10_700, '7'],
      [12_900, '29'],
      [12_901, '30']
    ]) {
      const found = (await admin.fetchTopicOffsetsByTimestamp(testTopic, time)).find(
        p => p.partition === 0
      )
      expect(`offset for timestamp ${time}`, offset, found.offset)
    }
  }
)

await runCheck(
  'DeleteRecords advances the log start offset, -1 deletes all records, and an offset past the end fails with OFFSET_OUT_OF_RANGE',
  async () => {
    const testTopic = await createTestTopic('delete')
    await send(testTopic, numberedRecords(20))
    const low = async () => (await admin.fetchTopicOffsets(testTopic))[0].low
    const remove = offset =>
      admin.deleteTopicRecords({
        topic: testTopic,
        partitions: [{ partition: 0, offset: String(offset) }]
      })
    await remove(6)
    expect('low', '6', await low())
    expect('first remaining offset', '6', (await read(testTopic, 14))[0].offset)
    await expectError('OFFSET_OUT_OF_RANGE', () => remove(21))
    await remove(-1)
    expect('low', '20', await low())
  }
)

await runCheck('a topic can be created, described, expanded and deleted', async () => {
  const testTopic = await createTestTopic('topics', 3)
  const partitions = async () =>
    (await admin.fetchTopicMetadata({ topics: [testTopic] })).topics[0].partitions.length
  expect('partitions', 3, await partitions())
  expect('listed', true, (await admin.listTopics()).includes(testTopic))
  await admin.createPartitions({ topicPartitions: [{ topic: testTopic, count: 5 }] })
  await eventually('the topic has five partitions', async () => (await partitions()) === 5)
  await expectError('INVALID_PARTITIONS', () =>
    admin.createPartitions({ topicPartitions: [{ topic: testTopic, count: 4 }] })
  )
  await admin.deleteTopics({ topics: [testTopic] })
  await eventually(
    'the topic is deleted',
    async () => !(await admin.listTopics()).includes(testTopic)
  )
  await expectError('UNKNOWN_TOPIC_OR_PARTITION', () => admin.deleteTopics({ topics: [testTopic] }))
  await expectError('UNKNOWN_TOPIC_OR_PARTITION', () =>
    admin.fetchTopicMetadata({ topics: [testTopic] })
  )
})

await runCheck(
  'createTopics rejects invalid topics, returns false for an existing topic, and creates nothing with validateOnly',
  async () => {
    const testTopic = await createTestTopic('exists')
    const create = (topic, more = {}, validateOnly = false) =>
      admin.createTopics({ waitForLeaders: false, validateOnly, topics: [{ topic, ...more }] })
    expect('result of creating an existing topic', false, await create(testTopic))
    await expectError('INVALID_TOPIC_EXCEPTION', () => create('bad name'))
    await expectError('INVALID_REPLICATION_FACTOR', () =>
      create(testTopic + 'rf', { replicationFactor: 4 })
    )
    await expectError('INVALID_PARTITIONS', () => create(testTopic + 'p', { numPartitions: 0 }))
    await expectError('INVALID_CONFIG', () =>
      create(testTopic + 'c', { configEntries: [{ name: 'retention.ms', value: 'soon' }] })
    )
    expect('validated', true, await create(testTopic + 'v', {}, true))
    expect('listed', false, (await admin.listTopics()).includes(testTopic + 'v'))
  }
)

await runCheck(
  'an explicit replica assignment is applied; one with an unknown broker fails with INVALID_REPLICA_ASSIGNMENT',
  async () => {
    const testTopic = uniqueName('kafkajs', 'assigned')
    const { controller } = await admin.describeCluster()
    const create = replicas =>
      admin.createTopics({
        waitForLeaders: false,
        topics: [
          {
            topic: testTopic,
            numPartitions: -1,
            replicationFactor: -1,
            replicaAssignment: [{ partition: 0, replicas: [replicas] }]
          }
        ]
      })
    await expectError('INVALID_REPLICA_ASSIGNMENT', () => create(controller + 4711))
    await create(controller)
    await eventually('the topic is auto-created', async () =>
      (await admin.fetchTopicMetadata()).topics.some(
        t => t.name === testTopic && t.partitions[0]?.replicas[0] === controller
      )
    )
  }
)

await runCheck(
  'topic configs can be described and replaced with AlterConfigs; an invalid value fails with INVALID_CONFIG',
  async () => {
    const testTopic = await createTestTopic('settings', 1, { 'retention.ms': '4711' })
    const value = async key => {
      const { resources } = await admin.describeConfigs({
        includeSynonyms: false,
        resources: [{ type: ConfigResourceTypes.TOPIC, name: testTopic, configNames: [key] }]
      })
      return resources[0].configEntries[0].configValue
    }
    const alter = (name, value) =>
      admin.alterConfigs({
        validateOnly: false,
        resources: [
          { type: ConfigResourceTypes.TOPIC, name: testTopic, configEntries: [{ name, value }] }
        ]
      })
    expect('retention.ms', '4711', await value('retention.ms'))
    expect('max.message.bytes', '1048588', await value('max.message.bytes'))
    await alter('cleanup.policy', 'compact')
    await eventually(
      'omitted configs revert to their defaults',
      async () =>
        (await value('cleanup.policy')) === 'compact' &&
        (await value('retention.ms')) === '604800000'
    )
    await expectError('INVALID_CONFIG', () => alter('retention.ms', 'soon'))
  }
)

await runCheck('metadata reports the cluster id, the broker and the controller', async () => {
  const {
    brokers: [broker],
    controller,
    clusterId
  } = await admin.describeCluster()
  expect('address', bootstrap, `${broker.host}:${broker.port}`)
  expect('controller', broker.nodeId, controller)
  expect('length of the cluster id', 22, clusterId.length)
})

await runCheck(
  'ListPartitionReassignments is empty when no reassignment is in progress',
  async () => {
    expect('reassignments', [], (await admin.listPartitionReassignments({})).topics)
  }
)

await runCheck(
  'groups: a commit keeps its metadata, and a new member resumes from it',
  async () => {
    const [testTopic, group] = [await createTestTopic('resume', 2), uniqueName('kafkajs', 'group')]
    await send(testTopic, numberedRecords(10))
    let reader = await startMember(group, testTopic, { run: { autoCommit: false } })
    await eventually('all records are consumed', () => reader.received.length === 10)
    await reader.consumer.commitOffsets([
      { topic: testTopic, partition: 0, offset: '7', metadata: 'schön ✓' }
    ])
    await reader.close()
    const [{ partitions }] = await admin.fetchOffsets({ groupId: group, topics: [testTopic] })
    expect(
      'offsets fetched by the admin client',
      [
        { partition: 0, offset: '7', metadata: 'schön ✓' },
        { partition: 1, offset: '-1', metadata: null }
      ],
      partitions
        .sort((a, b) => a.partition - b.partition)
        .map(p => ({ ...p, metadata: p.metadata || null }))
    )
    reader = await startMember(group, testTopic)
    try {
      await eventually('the remaining records are consumed', () => reader.received.length === 3)
      expect(
        'offsets',
        ['7', '8', '9'],
        reader.received.map(m => m.offset)
      )
    } finally {
      await reader.close()
    }
  }
)

await runCheck('groups: consumed offsets are committed when the member leaves', async () => {
  const [testTopic, group] = [await createTestTopic('auto'), uniqueName('kafkajs', 'group')]
  await send(testTopic, numberedRecords(20))
  const reader = await startMember(group, testTopic)
  await eventually('all records are consumed', () => reader.received.length === 20)
  await reader.close()
  expect(
    'committed',
    [{ partition: 0, offset: '20', metadata: '' }],
    (await admin.fetchOffsets({ groupId: group, topics: [testTopic] }))[0].partitions.map(p => ({
      ...p,
      metadata: p.metadata || ''
    }))
  )
})

await runCheck(
  'groups: a second member takes half of the partitions and releases them when it leaves',
  async () => {
    const [testTopic, group] = [await createTestTopic('shared', 4), uniqueName('kafkajs', 'group')]
    const first = await startMember(group, testTopic)
    let second
    try {
      await eventually(
        'the member owns four partitions',
        () => first.joined.partitions.length === 4
      )
      second = await startMember(group, testTopic)
      await eventually(
        'each member owns two partitions',
        () => first.joined.partitions.length === 2 && second.joined.partitions.length === 2
      )
      expect(
        'partitions assigned to the two members',
        [0, 1, 2, 3],
        [...first.joined.partitions, ...second.joined.partitions].sort()
      )
      await send(testTopic, generate(4, p => numberedRecords(5, p)).flat())
      await eventually(
        'all records are consumed',
        () => first.received.length + second.received.length >= 20
      )
      const seen = [...first.received, ...second.received].map(m => `${m.partition}:${m.offset}`)
      expect('number of records consumed', [20, 20], [seen.length, new Set(seen).size])
      await second.close()
      second = undefined
      await eventually(
        'the member owns all four partitions again',
        () => first.joined.partitions.length === 4
      )
    } finally {
      await first.close()
      await second?.close()
    }
  }
)

await runCheck(
  'groups: a custom assignor decides the assignment, and its user data is kept',
  async () => {
    const [testTopic, group] = [await createTestTopic('own', 3), uniqueName('kafkajs', 'group')]
    const { MemberMetadata, MemberAssignment } = AssignerProtocol
    const customAssignor = () => ({
      name: 'LastOnly',
      version: 1,
      assign: async ({ members }) =>
        members.map(({ memberId, memberMetadata }) => ({
          memberId,
          memberAssignment: MemberAssignment.encode({
            version: 1,
            assignment: { [testTopic]: [2] },
            userData: MemberMetadata.decode(memberMetadata).userData
          })
        })),
      protocol: ({ topics }) => ({
        name: 'LastOnly',
        metadata: MemberMetadata.encode({ version: 1, topics, userData: Buffer.from('mine') })
      })
    })
    const reader = await startMember(group, testTopic, { partitionAssigners: [customAssignor] })
    try {
      expect('assigned', [2], reader.joined.partitions)
      const {
        groups: [response]
      } = await admin.describeGroups([group])
      expect('assignor', 'LastOnly', response.protocol)
      expect(
        'user data',
        'mine',
        MemberMetadata.decode(response.members[0].memberMetadata).userData.toString()
      )
      expect(
        'user data in the assignment',
        'mine',
        MemberAssignment.decode(response.members[0].memberAssignment).userData.toString()
      )
    } finally {
      await reader.close()
    }
  }
)

await runCheck(
  'groups: a group is listed and described with its state and members; an unknown group is Dead',
  async () => {
    const [testTopic, group] = [
      await createTestTopic('describe', 3),
      uniqueName('kafkajs', 'group')
    ]
    const reader = await startMember(group, testTopic)
    try {
      const {
        groups: [response]
      } = await admin.describeGroups([group])
      expect(
        'group',
        [group, 'Stable', 'consumer', 'RoundRobinAssigner'],
        [response.groupId, response.state, response.protocolType, response.protocol]
      )
      expect(
        'member',
        [[reader.joined.id, 'kafkajs', '/127.0.0.1']],
        response.members.map(m => [m.memberId, m.clientId, m.clientHost])
      )
      expect(
        'listed',
        [{ groupId: group, protocolType: 'consumer' }],
        (await admin.listGroups()).groups.filter(g => g.groupId === group)
      )
    } finally {
      await reader.close()
    }
    await eventually(
      'the group is Empty after its member has left',
      async () => (await admin.describeGroups([group])).groups[0].state === 'Empty'
    )
    expect(
      'state of an unknown group',
      'Dead',
      (await admin.describeGroups([uniqueName('kafkajs', 'unknown')])).groups[0].state
    )
  }
)

await runCheck('groups: offsets can be set and reset only while the group is empty', async () => {
  const [testTopic, group] = [await createTestTopic('set'), uniqueName('kafkajs', 'group')]
  await send(testTopic, numberedRecords(10))
  const committed = async () =>
    (await admin.fetchOffsets({ groupId: group, topics: [testTopic] }))[0].partitions[0].offset
  await admin.setOffsets({
    groupId: group,
    topic: testTopic,
    partitions: [{ partition: 0, offset: '4' }]
  })
  expect('set', '4', await committed())
  await admin.resetOffsets({ groupId: group, topic: testTopic, earliest: false })
  expect('reset to latest', '-1', await committed())
  await admin.setOffsets({
    groupId: group,
    topic: testTopic,
    partitions: [{ partition: 0, offset: '4' }]
  })
  const reader = await startMember(group, testTopic)
  try {
    const rejection = await admin
      .setOffsets({ groupId: group, topic: testTopic, partitions: [{ partition: 0, offset: '5' }] })
      .then(
        () => 'accepted',
        thrown => thrown.message
      )
    expect('error code', true, /must have no running instances/.test(rejection))
    await eventually(
      'the member resumes from the offset that was set',
      () => reader.received.length === 6
    )
  } finally {
    await reader.close()
  }
})

await runCheck(
  'groups: DeleteGroups deletes an empty group, and otherwise fails with NON_EMPTY_GROUP or GROUP_ID_NOT_FOUND',
  async () => {
    const [testTopic, group] = [await createTestTopic('delete'), uniqueName('kafkajs', 'group')]
    const reader = await startMember(group, testTopic)
    await expectError('NON_EMPTY_GROUP', () => admin.deleteGroups([group]))
    await reader.consumer.commitOffsets([{ topic: testTopic, partition: 0, offset: '0' }])
    await reader.close()
    expect(
      'deleted',
      [{ groupId: group, errorCode: 0 }],
      (await admin.deleteGroups([group])).map(({ groupId, errorCode }) => ({ groupId, errorCode }))
    )
    await expectError('GROUP_ID_NOT_FOUND', () => admin.deleteGroups([group]))
  }
)

await checkTransactions({ kafka, admin, createTestTopic, send, read, startMember, expectError })

await admin.disconnect()
process.exit(0)
