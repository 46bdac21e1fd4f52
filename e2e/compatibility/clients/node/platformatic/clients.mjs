// Checks the behavior that @platformatic/kafka expects of a Kafka broker.
// Usage: clients.mjs BOOTSTRAP
import { readFileSync } from 'node:fs'
import { Admin, Consumer, Producer, stringSerializers } from '@platformatic/kafka'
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

const [bootstrap] = process.argv.slice(2)
const { version } = JSON.parse(
  readFileSync(new URL('../package.json', import.meta.resolve('@platformatic/kafka')))
)
console.log(`# @platformatic/kafka ${version}`)
const base = {
  clientId: 'platformatic',
  bootstrapBrokers: [bootstrap],
  retries: 5,
  retryDelay: 100,
  timeout: 30_000
}
const admin = new Admin(base)

// Collects all Kafka error names from an error, its aggregated errors and its causes.
const errorCodesOf = thrown =>
  [
    thrown?.apiId,
    ...(thrown?.errors ?? []).flatMap(errorCodesOf),
    ...(thrown?.cause ? errorCodesOf(thrown.cause) : [])
  ].filter(Boolean)
const expectError = (expected, body) =>
  expectErrorWith(
    expected,
    thrown =>
      errorCodesOf(thrown).find(one => one === expected) ??
      `${thrown.code} ${thrown.message} ${errorCodesOf(thrown)}`,
    body
  )
// Disables retention for topics with old record timestamps. Otherwise Kafka would delete those
// records at an unpredictable time.
const NO_RETENTION = { 'retention.ms': '-1' }

const create = (topic, { partitions = 1, replicas = 1, configs = {} } = {}) =>
  admin.createTopics({
    topics: [topic],
    partitions,
    replicas,
    configs: Object.entries(configs).map(([name, value]) => ({ name, value }))
  })

const offset = async (testTopic, timestamp, partition = 0) =>
  (
    await admin.listOffsets({
      topics: [
        {
          name: testTopic,
          partitions: [{ partitionIndex: partition, timestamp: BigInt(timestamp) }]
        }
      ]
    })
  )[0].partitions[0].offset

async function createTestTopic(hint, partitions = 1, configs = {}) {
  const created = uniqueName('platformatic', hint)
  await create(created, { partitions, configs })
  // Kafka's controller responds before the broker has become the partition leader.
  await eventually('every partition has a leader', async () => {
    try {
      for (let p = 0; p < partitions; p++) await offset(created, -1, p)
      return true
    } catch {
      return false
    }
  })
  return created
}

async function send(testTopic, messages, settings = {}) {
  const producer = new Producer({ ...base, ...settings })
  try {
    return await producer.send({ messages: messages.map(m => ({ topic: testTopic, ...m })) })
  } finally {
    await producer.close()
  }
}

const numberedRecords = (n, partition = 0) =>
  generate(n, i => ({ partition, key: Buffer.from(`k${i}`), value: Buffer.from(`v${i}`) }))
const valueText = message => message.value?.toString()

// Starts a group member. This client always consumes in a group, even from explicit offsets.
async function startMember(
  groupId,
  testTopic,
  { mode = 'earliest', consume = {}, ...settings } = {}
) {
  const consumer = new Consumer({
    ...base,
    groupId,
    maxWaitTime: 100,
    metadataMaxAge: 1000,
    autocommit: false,
    ...(settings.groupProtocol === 'consumer'
      ? {}
      : { sessionTimeout: 10_000, rebalanceTimeout: 10_000, heartbeatInterval: 500 }),
    ...settings
  })
  const stream = await withTimeout(
    WAIT_TIMEOUT_MS,
    'the member joins',
    consumer.consume({ topics: [testTopic].flat(), mode, fallbackMode: 'earliest', ...consume })
  )
  const received = []
  let failure
  stream.on('data', message => received.push(message))
  stream.on('error', thrown => {
    failure = thrown
  })
  return {
    consumer,
    stream,
    received,
    owned: () => (consumer.assignments ?? []).flatMap(a => a.partitions),
    failed: () => failure,
    close: () =>
      withTimeout(
        WAIT_TIMEOUT_MS,
        'the member leaves',
        stream.close().then(() => consumer.close())
      )
  }
}

async function read(testTopic, n, settings) {
  const reader = await startMember(uniqueName('platformatic', 'reader'), testTopic, settings)
  try {
    await eventually(`${n} records are consumed from ${testTopic}`, () => {
      if (reader.failed()) throw reader.failed()
      return reader.received.length >= n
    })
    return reader.received
  } finally {
    await reader.close()
  }
}

for (const compression of COMPRESSIONS) {
  await runCheck(
    `${compression}: keys, values, headers, timestamps and order are preserved`,
    async () => {
      const testTopic = await createTestTopic(compression, 1, NO_RETENTION)
      const sent = generate(200, i => ({
        partition: 0,
        timestamp: BigInt(1_600_000_000_000 + ((i * 37) % 101)),
        headers: new Map(generate(i % 4, h => [Buffer.from(`h${h}`), Buffer.from(`${i}${h}`)])),
        ...(i % 5 === 1 ? {} : { key: Buffer.from(`key${i}`) }),
        ...(i % 5 === 2
          ? {}
          : { value: Buffer.concat([randomBytes(i * 10 + 1), Buffer.alloc(i * 10)]) })
      }))
      await send(testTopic, sent, { compression })
      const received = await read(testTopic, 200)
      const headers = all => [...all].map(([key, value]) => `${key}=${value}`)
      sent.forEach((produced, i) => {
        const consumed = received[i]
        expect(
          `record ${i}`,
          {
            offset: BigInt(i),
            key: produced.key?.toString('hex') ?? '',
            value: produced.value?.toString('hex') ?? '',
            headers: headers(produced.headers),
            timestamp: produced.timestamp
          },
          {
            offset: consumed.offset,
            key: consumed.key?.toString('hex') ?? '',
            value: consumed.value?.toString('hex') ?? '',
            headers: headers(consumed.headers),
            timestamp: consumed.timestamp
          }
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
  ['acks=-1', { acks: -1 }],
  ['idempotent', { idempotent: true }]
]) {
  await runCheck(`${label}: offsets are reported and records keep their order`, async () => {
    const testTopic = await createTestTopic('acks')
    const producer = new Producer({ ...base, ...settings })
    const response = []
    try {
      for (let i = 0; i < 50; i++) {
        const {
          offsets: [first]
        } = await producer.send({
          messages: numberedRecords(20).map(m => ({ topic: testTopic, ...m }))
        })
        response.push(first.offset)
      }
    } finally {
      await producer.close()
    }
    expect(
      'offsets',
      generate(50, i => BigInt(i * 20)),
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

await runCheck('each key maps to one partition, and the keys cover all partitions', async () => {
  const testTopic = await createTestTopic('keys', 4)
  await send(
    testTopic,
    generate(400, i => ({ key: Buffer.from(`key${i % 40}`), value: Buffer.from('v') }))
  )
  const partitionsByKey = {}
  for (const { key, partition } of await read(testTopic, 400))
    (partitionsByKey[key] ??= new Set()).add(partition)
  expect('keys', 40, Object.keys(partitionsByKey).length)
  expect(
    'each key maps to one partition',
    true,
    Object.values(partitionsByKey).every(some => some.size === 1)
  )
  expect('partitions', 4, new Set(Object.values(partitionsByKey).flatMap(some => [...some])).size)
})

await runCheck('string serializers preserve non-ASCII keys and values', async () => {
  const testTopic = await createTestTopic('text')
  const producer = new Producer({ ...base, serializers: stringSerializers })
  await producer.send({
    messages: [{ topic: testTopic, key: 'schön', value: '✓', headers: { a: 'b' } }]
  })
  await producer.close()
  const [message] = await read(testTopic, 1)
  expect('record', ['schön', '✓'], [message.key.toString(), valueText(message)])
})

await runCheck('a record larger than max.message.bytes fails with MESSAGE_TOO_LARGE', async () => {
  const testTopic = await createTestTopic('large')
  await expectError('MESSAGE_TOO_LARGE', () => send(testTopic, [{ value: randomBytes(1_100_000) }]))
  expect(
    'offset of the next record',
    0n,
    (await send(testTopic, [{ value: Buffer.from('small') }])).offsets[0].offset
  )
})

await runCheck('LogAppendTime replaces the record timestamp with the broker time', async () => {
  const testTopic = await createTestTopic('append-time', 1, {
    'message.timestamp.type': 'LogAppendTime'
  })
  for (const compression of COMPRESSIONS)
    await send(testTopic, [{ value: Buffer.from('v'), timestamp: 1000n }], { compression })
  expect('records', 5, (await read(testTopic, 5)).length)
  expect(
    'first offset written within the last hour',
    0n,
    await offset(testTopic, Date.now() - 3_600_000)
  )
})

await runCheck('by default, a timestamp two hours ahead fails with INVALID_TIMESTAMP', async () => {
  const testTopic = await createTestTopic('ahead')
  await expectError('INVALID_TIMESTAMP', () =>
    send(testTopic, [{ value: Buffer.from('v'), timestamp: BigInt(Date.now() + 7_200_000) }])
  )
})

await runCheck(
  '50 partitions each keep their order, with no lost or duplicate records',
  async () => {
    const testTopic = await createTestTopic('fifty', 50)
    await send(
      testTopic,
      generate(3000, i => ({ partition: i % 50, value: Buffer.from(String(i)) })),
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

await runCheck('producing to a missing topic creates it when autocreateTopics is set', async () => {
  const testTopic = uniqueName('platformatic', 'auto-created')
  expect(
    'offset',
    0n,
    (await send(testTopic, [{ value: Buffer.from('v') }], { autocreateTopics: true })).offsets[0]
      .offset
  )
})

await runCheck('a consumer in latest mode receives only new records', async () => {
  const testTopic = await createTestTopic('latest')
  await send(testTopic, numberedRecords(10))
  const reader = await startMember(uniqueName('platformatic', 'group'), testTopic, {
    mode: 'latest'
  })
  try {
    await send(testTopic, [{ value: Buffer.from('new') }])
    await eventually('the record arrives', () => reader.received.length > 0)
    expect('first record', [10n, 'new'], [reader.received[0].offset, valueText(reader.received[0])])
  } finally {
    await reader.close()
  }
})

await runCheck(
  'a consumer starts at explicit offsets, including in the middle of a batch',
  async () => {
    const testTopic = await createTestTopic('manual')
    await send(testTopic, numberedRecords(100), { compression: 'gzip' })
    for (const from of [57, 3, 99, 0]) {
      const received = await read(testTopic, 100 - from, {
        mode: 'manual',
        consume: { offsets: [{ topic: testTopic, partition: 0, offset: BigInt(from) }] }
      })
      expect(
        'first record',
        [BigInt(from), `v${from}`],
        [received[0].offset, valueText(received[0])]
      )
    }
  }
)

await runCheck('read_committed returns all non-transactional records', async () => {
  const testTopic = await createTestTopic('committed')
  await send(testTopic, numberedRecords(50))
  expect('last offset', 49n, (await read(testTopic, 50, { isolationLevel: 1 }))[49].offset)
})

await runCheck('long polling returns a new record well before maxWaitTime', async () => {
  const testTopic = await createTestTopic('long-poll')
  const reader = await startMember(uniqueName('platformatic', 'group'), testTopic, {
    maxWaitTime: 20_000
  })
  try {
    for (let i = 1; i <= 3; i++) {
      const start = Date.now()
      await send(testTopic, [{ value: Buffer.from('v') }])
      await eventually('the record arrives', () => reader.received.length === i)
      expect('the record arrived within 5 s', true, Date.now() - start < 5000)
    }
  } finally {
    await reader.close()
  }
})

await runCheck('a batch larger than the fetch size limit is still delivered', async () => {
  const testTopic = await createTestTopic('tight', 3)
  for (let partition = 0; partition < 3; partition++)
    await send(testTopic, [{ partition, value: randomBytes(50_000) }])
  expect(
    'partitions',
    [0, 1, 2],
    (await read(testTopic, 3, { maxBytes: 1 })).map(m => m.partition).sort()
  )
})

await runCheck(
  'ListOffsets finds the earliest, latest and max-timestamp offsets and looks up timestamps, including one after the last record',
  async () => {
    const testTopic = await createTestTopic('times', 1, NO_RETENTION)
    await send(
      testTopic,
      generate(30, i => ({
        partition: 0,
        value: Buffer.from(`v${i}`),
        timestamp: BigInt(10_000 + 100 * i)
      }))
    )
    for (const [time, expected] of [
      [-2, 0n],
      [-1, 30n],
      [-3, 29n],
      [10_000, 0n],
      [10_001, 1n],
      [10_700, 7n],
      [12_901, -1n]
    ]) {
      expect(`offset for timestamp ${time}`, expected, await offset(testTopic, time))
    }
  }
)

await runCheck(
  'DeleteRecords advances the log start offset, -1 deletes all records, and an offset past the end fails with OFFSET_OUT_OF_RANGE',
  async () => {
    const testTopic = await createTestTopic('delete')
    await send(testTopic, numberedRecords(20))
    const remove = async before =>
      (
        await admin.deleteRecords({
          topics: [{ name: testTopic, partitions: [{ partition: 0, offset: BigInt(before) }] }]
        })
      )[0].partitions[0].lowWatermark
    expect('low watermark', 6n, await remove(6))
    expect('first remaining offset', 6n, (await read(testTopic, 14))[0].offset)
    await expectError('OFFSET_OUT_OF_RANGE', () => remove(21))
    expect('low watermark', 20n, await remove(-1))
  }
)

await runCheck('a topic can be created, described, expanded and deleted', async () => {
  const testTopic = await createTestTopic('topics', 3)
  const partitions = async () =>
    (await admin.metadata({ topics: [testTopic], forceUpdate: true })).topics.get(testTopic)
      .partitionsCount
  expect('partitions', 3, await partitions())
  expect('listed', true, (await admin.listTopics()).includes(testTopic))
  const grow = count =>
    admin.createPartitions({ topics: [{ name: testTopic, count, assignments: [] }] })
  await expectError('INVALID_PARTITIONS', () => grow(2))
  await admin.createPartitions({ topics: [{ name: testTopic, count: 5, assignments: null }] })
  await eventually('the topic has five partitions', async () => (await partitions()) === 5)
  await admin.deleteTopics({ topics: [testTopic] })
  await eventually(
    'the topic is deleted',
    async () => !(await admin.listTopics()).includes(testTopic)
  )
  await expectError('UNKNOWN_TOPIC_OR_PARTITION', () => admin.deleteTopics({ topics: [testTopic] }))
})

await runCheck(
  'CreateTopics rejects a duplicate topic and an invalid name, replication factor, partition count or config',
  async () => {
    const testTopic = await createTestTopic('exists')
    await expectError('TOPIC_ALREADY_EXISTS', () => create(testTopic))
    await expectError('INVALID_TOPIC_EXCEPTION', () => create('bad name'))
    await expectError('INVALID_REPLICATION_FACTOR', () => create(testTopic + 'rf', { replicas: 4 }))
    await expectError('INVALID_PARTITIONS', () => create(testTopic + 'p', { partitions: 0 }))
    await expectError('INVALID_CONFIG', () =>
      create(testTopic + 'c', { configs: { 'retention.ms': 'soon' } })
    )
  }
)

await runCheck(
  'topic configs can be described, set, appended to, deleted and replaced; an invalid value fails with INVALID_CONFIG',
  async () => {
    const testTopic = await createTestTopic('settings', 1, { 'retention.ms': '4711' })
    const value = async key =>
      (
        await admin.describeConfigs({
          resources: [{ resourceType: 2, resourceName: testTopic, configurationKeys: [key] }]
        })
      )[0].configs[0].value
    const alter = (configOperation, name, value) =>
      admin.incrementalAlterConfigs({
        resources: [
          { resourceType: 2, resourceName: testTopic, configs: [{ name, configOperation, value }] }
        ]
      })
    expect('retention.ms', '4711', await value('retention.ms'))
    await alter(0, 'retention.ms', '99')
    await eventually('set', async () => (await value('retention.ms')) === '99')
    await alter(2, 'cleanup.policy', 'compact')
    await eventually('appended', async () => (await value('cleanup.policy')) === 'delete,compact')
    await alter(1, 'retention.ms', null)
    await eventually('deleted', async () => (await value('retention.ms')) === '604800000')
    await expectError('INVALID_CONFIG', () => alter(0, 'retention.ms', 'soon'))
    await admin.alterConfigs({
      resources: [
        {
          resourceType: 2,
          resourceName: testTopic,
          configs: [{ name: 'max.message.bytes', value: '5000' }]
        }
      ]
    })
    await eventually(
      'replaced',
      async () =>
        (await value('max.message.bytes')) === '5000' &&
        (await value('cleanup.policy')) === 'delete'
    )
  }
)

await runCheck(
  'the admin client describes the cluster id, broker, controller and log directory',
  async () => {
    const { id, brokers, controllerId } = await admin.metadata({ topics: [], forceUpdate: true })
    const [[nodeId, { host, port }]] = brokers
    expect('length of the cluster id', 22, id.length)
    expect('address', bootstrap, `${host}:${port}`)
    expect('controller', nodeId, controllerId)
    const testTopic = await createTestTopic('dirs')
    await send(testTopic, numberedRecords(100))
    const [
      {
        results: [logDir]
      }
    ] = await admin.describeLogDirs({ topics: [{ name: testTopic, partitions: [0] }] })
    expect(
      'partition',
      [testTopic, 0, true],
      [
        logDir.topics[0].name,
        logDir.topics[0].partitions[0].partitionIndex,
        logDir.topics[0].partitions[0].partitionSize > 0n
      ]
    )
  }
)

const committed = async (group, testTopic) => {
  const [{ topics }] = await admin.listConsumerGroupOffsets({ groups: [group] })
  return topics
    .filter(t => t.name === testTopic)
    .flatMap(t => t.partitions.map(p => [p.partitionIndex, p.committedOffset]))
}

for (const groupProtocol of ['classic', 'consumer']) {
  await runCheck(
    `groups, ${groupProtocol}: a new member resumes from the committed offset`,
    async () => {
      const [testTopic, group] = [
        await createTestTopic('resume', 2),
        uniqueName('platformatic', 'group')
      ]
      await send(testTopic, numberedRecords(10))
      const one = await startMember(group, testTopic, { groupProtocol })
      await eventually('all records are consumed', () => one.received.length === 10)
      await one.received[6].commit()
      await one.close()
      expect('committed', [[0, 7n]], await committed(group, testTopic))
      const two = await startMember(group, testTopic, { groupProtocol, mode: 'committed' })
      try {
        await eventually('the remaining records are consumed', () => two.received.length === 3)
        expect('first record', 7n, two.received[0].offset)
      } finally {
        await two.close()
      }
    }
  )

  await runCheck(
    `groups, ${groupProtocol}: a second member takes half of the partitions and releases them when it leaves; all records are consumed`,
    async () => {
      const [testTopic, group] = [
        await createTestTopic('shared', 4),
        uniqueName('platformatic', 'group')
      ]
      const one = await startMember(group, testTopic, { groupProtocol })
      let two
      try {
        await eventually('the member owns four partitions', () => one.owned().length === 4)
        two = await startMember(group, testTopic, { groupProtocol })
        await eventually(
          'each member owns two partitions',
          () => one.owned().length === 2 && two.owned().length === 2
        )
        expect(
          'partitions assigned to the two members',
          [0, 1, 2, 3],
          [...one.owned(), ...two.owned()].sort()
        )
        await send(testTopic, generate(4, p => numberedRecords(5, p)).flat())
        await eventually(
          'all records are consumed',
          () =>
            new Set([...one.received, ...two.received].map(m => `${m.partition}:${m.offset}`))
              .size === 20
        )
        await two.close()
        two = undefined
        await eventually(
          'the member owns all four partitions again',
          () => one.owned().length === 4
        )
      } finally {
        await one.close()
        await two?.close()
      }
    }
  )

  await runCheck(`groups, ${groupProtocol}: ListGroups filters by state and type`, async () => {
    const [testTopic, group] = [await createTestTopic('list'), uniqueName('platformatic', 'group')]
    const one = await startMember(group, testTopic, { groupProtocol })
    try {
      await eventually('the member owns one partition', () => one.owned().length === 1)
      await eventually('the group is listed as Stable', async () =>
        (await admin.listGroups({ states: ['STABLE'], types: [groupProtocol] })).has(group)
      )
      expect(
        'the group is listed as Empty',
        false,
        (await admin.listGroups({ states: ['EMPTY'], types: [groupProtocol] })).has(group)
      )
    } finally {
      await one.close()
    }
    // With the consumer protocol (KIP-848), this client does not leave the group on close. The
    // group would become empty only after the session timeout, 45 seconds by default.
    if (groupProtocol === 'classic')
      await eventually('the group is listed as Empty', async () =>
        (await admin.listGroups({ states: ['EMPTY'] })).has(group)
      )
  })
}

await runCheck(
  'groups: an active group is described with its members, has a coordinator and cannot be deleted',
  async () => {
    const [testTopic, group] = [
      await createTestTopic('describe', 3),
      uniqueName('platformatic', 'group')
    ]
    const one = await startMember(group, testTopic)
    try {
      const response = (await admin.describeGroups({ groups: [group] })).get(group)
      expect('group', ['Stable', 'consumer'], [response.state, response.protocolType])
      expect(
        'member',
        [[one.consumer.memberId, 'platformatic', '/127.0.0.1']],
        [...response.members.values()].map(m => [m.id, m.clientId, m.clientHost])
      )
      const found = await admin.findCoordinator({ keyType: 0, keys: [group] })
      expect('coordinator', bootstrap, `${found[0].host}:${found[0].port}`)
      await expectError('NON_EMPTY_GROUP', () => admin.deleteGroups({ groups: [group] }))
    } finally {
      await one.close()
    }
  }
)

await runCheck(
  'groups: the offsets of an empty group can be altered and deleted; deleting the group twice fails with GROUP_ID_NOT_FOUND',
  async () => {
    const [testTopic, group] = [
      await createTestTopic('alter', 2),
      uniqueName('platformatic', 'group')
    ]
    await admin.alterConsumerGroupOffsets({
      groupId: group,
      topics: [
        {
          name: testTopic,
          partitionOffsets: [
            { partition: 0, offset: 3n },
            { partition: 1, offset: 4n }
          ]
        }
      ]
    })
    expect(
      'altered',
      [
        [0, 3n],
        [1, 4n]
      ],
      (await committed(group, testTopic)).sort()
    )
    await admin.deleteConsumerGroupOffsets({
      groupId: group,
      topics: [{ name: testTopic, partitionIndexes: [0] }]
    })
    expect('remaining committed offsets', [[1, 4n]], await committed(group, testTopic))
    await admin.deleteGroups({ groups: [group] })
    await expectError('GROUP_ID_NOT_FOUND', () => admin.deleteGroups({ groups: [group] }))
  }
)

await runCheck('groups: lag is the end offset minus the committed offset', async () => {
  const [testTopic, group] = [await createTestTopic('lag'), uniqueName('platformatic', 'group')]
  await send(testTopic, numberedRecords(10))
  const one = await startMember(group, testTopic)
  try {
    await eventually('all records are consumed', () => one.received.length === 10)
    await one.received[3].commit()
    const lag = await one.consumer.getLag({ topics: [testTopic] })
    expect('lag', [6n], lag.get(testTopic))
  } finally {
    await one.close()
  }
})

await runCheck('a client id quota can be set, described and removed', async () => {
  const quotaClientId = uniqueName('platformatic', 'quota')
  const alter = remove =>
    admin.alterClientQuotas({
      entries: [
        {
          entities: [{ entityType: 'client-id', entityName: quotaClientId }],
          ops: [{ key: 'producer_byte_rate', value: 1_000_000, remove }]
        }
      ]
    })
  const described = () =>
    admin.describeClientQuotas({
      strict: true,
      components: [{ entityType: 'client-id', matchType: 0, match: quotaClientId }]
    })
  await alter(false)
  await eventually('set', async () => (await described()).length === 1)
  await alter(true)
  await eventually('removed', async () => (await described()).length === 0)
})

await runCheck(
  'transactions: read_committed returns committed records and skips aborted records',
  async () => {
    const testTopic = await createTestTopic('transaction')
    const producer = new Producer({
      ...base,
      retries: 100,
      idempotent: true,
      transactionalId: uniqueName('platformatic', 'transaction')
    })
    try {
      for (const commit of [false, true]) {
        const transaction = await withTimeout(
          20_000,
          'the transaction begins',
          producer.beginTransaction()
        )
        await transaction.send({
          messages: numberedRecords(5).map(m => ({ topic: testTopic, ...m }))
        })
        await (commit ? transaction.commit() : transaction.abort())
      }
    } finally {
      await producer.close(true).catch(() => {})
    }
    expect(
      'offset of the first committed record',
      6n,
      (await read(testTopic, 5, { isolationLevel: 1 }))[0].offset
    )
  }
)

await admin.close()
process.exit(0)
