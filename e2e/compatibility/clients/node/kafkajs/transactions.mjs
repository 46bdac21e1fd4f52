// KafkaJS checks for transactions.
//
// The coordinator responds to EndTxn before it writes the markers, so the checks wait for the
// effects of a commit or abort. Each marker takes one offset.
import kafkajs from 'kafkajs'
import { eventually, expect, runCheck, sleep, uniqueName } from '../checks.mjs'

// How long a reader polls to show that it receives no records.
const IDLE_MS = 300

const describe = records => records.map(record => `${record.offset}:${record.value}`)

const write = (transaction, topic, values, partition = 0) =>
  transaction.send({ topic, messages: values.map(value => ({ partition, value })) })

export async function checkTransactions({
  kafka,
  admin,
  createTestTopic,
  send,
  read,
  startMember,
  expectError
}) {
  // Runs a check and then closes the producers and members that it started.
  async function check(description, body) {
    const closers = []
    const newProducer = async (transactionalId = uniqueName('kafkajs', 'transaction')) => {
      const producer = kafka.producer({
        createPartitioner: kafkajs.Partitioners.DefaultPartitioner,
        transactionalId,
        idempotent: true,
        maxInFlightRequests: 1,
        retry: { retries: 10 }
      })
      closers.push(() => producer.disconnect())
      await producer.connect()
      return producer
    }
    const newMember = async (group, topic) => {
      const member = await startMember(group, topic, { run: { autoCommit: false } })
      closers.push(member.close)
      return member
    }
    await runCheck(`transactions: ${description}`, () =>
      body({ newProducer, newMember }).finally(() => Promise.all(closers.map(close => close())))
    )
  }

  const expectRecords = async (topic, expected, readUncommitted = false) =>
    expect(
      `records with readUncommitted=${readUncommitted}`,
      expected,
      describe(await read(topic, expected.length, { readUncommitted }))
    )

  // The admin client always lists offsets with read_committed.
  const stableOffset = async topic => Number((await admin.fetchTopicOffsets(topic))[0].high)
  const waitForStableOffset = (topic, offset) =>
    eventually(
      `the last stable offset is ${offset}`,
      async () => (await stableOffset(topic)) === offset
    )
  const waitForRecords = (member, count) =>
    eventually(`${count} records are consumed`, () => member.received.length >= count)

  await check(
    'a commit makes the records visible in all partitions and topics',
    async ({ newProducer }) => {
      const [one, two] = [await createTestTopic('commit', 2), await createTestTopic('commit')]
      const transaction = await (await newProducer()).transaction()
      await write(transaction, one, ['a0', 'b0'], 0)
      await write(transaction, one, ['a1', 'b1'], 1)
      await write(transaction, two, ['a2', 'b2'])
      await transaction.commit()
      expect('records', ['0:a0', '0:a1', '1:b0', '1:b1'], describe(await read(one, 4)).sort())
      await expectRecords(two, ['0:a2', '1:b2'])
      await waitForStableOffset(two, 3)
    }
  )

  await check('aborted records are visible only with read_uncommitted', async ({ newProducer }) => {
    const topic = await createTestTopic('abort')
    const transaction = await (await newProducer()).transaction()
    await write(transaction, topic, ['a', 'b'])
    await transaction.abort()
    await waitForStableOffset(topic, 3)
    await send(topic, [{ value: 'plain' }])
    await expectRecords(topic, ['3:plain'])
    await expectRecords(topic, ['0:a', '1:b', '3:plain'], true)
  })

  await check(
    'an open transaction holds back read_committed and its end offset',
    async ({ newProducer, newMember }) => {
      const topic = await createTestTopic('open')
      const records = ['0:before', '1:open', '2:after']
      await send(topic, [{ value: 'before' }])
      const transaction = await (await newProducer()).transaction()
      await write(transaction, topic, ['open'])
      await send(topic, [{ value: 'after' }])
      expect('last stable offset', 1, await stableOffset(topic))
      await expectRecords(topic, records, true)
      const member = await newMember(uniqueName('kafkajs', 'group'), topic)
      await waitForRecords(member, 1)
      await sleep(IDLE_MS)
      expect('records before the commit', ['0:before'], describe(member.received))
      await transaction.commit()
      await waitForRecords(member, 3)
      expect('records after the commit', records, describe(member.received))
      await waitForStableOffset(topic, 4)
    }
  )

  await check(
    'one producer commits and aborts several transactions in a row',
    async ({ newProducer }) => {
      const topic = await createTestTopic('sequence')
      const producer = await newProducer()
      const expected = []
      for (const [i, commits] of [true, true, false, false, true, false, true].entries()) {
        const transaction = await producer.transaction()
        await write(transaction, topic, [`a${i}`, `b${i}`])
        await (commits ? transaction.commit() : transaction.abort())
        if (commits) expected.push(`${3 * i}:a${i}`, `${3 * i + 1}:b${i}`)
      }
      await expectRecords(topic, expected)
    }
  )

  await check(
    'an abort does not hide the interleaved records of another producer',
    async ({ newProducer }) => {
      const topic = await createTestTopic('interleaved')
      const aborting = await (await newProducer()).transaction()
      const committing = await (await newProducer()).transaction()
      for (const i of [0, 1]) {
        await write(aborting, topic, [`aborted${i}`])
        await write(committing, topic, [`committed${i}`])
      }
      await committing.commit()
      await aborting.abort()
      await expectRecords(topic, ['1:committed0', '3:committed1'])
    }
  )

  for (const action of ['commit', 'write']) {
    await check(
      'a second producer with the same ID aborts the open transaction, and the first can no ' +
        `longer ${action}`,
      async ({ newProducer }) => {
        const topic = await createTestTopic('fence')
        const transactionalId = uniqueName('kafkajs', 'transaction')
        const first = await (await newProducer(transactionalId)).transaction()
        await write(first, topic, ['first'])
        const second = await (await newProducer(transactionalId)).transaction()
        await waitForStableOffset(topic, 2)
        // KafkaJS uses a version of EndTxn that predates PRODUCER_FENCED.
        await expectError('INVALID_PRODUCER_EPOCH', () =>
          action === 'commit' ? first.commit() : write(first, topic, ['zombie'])
        )
        await write(second, topic, ['second'])
        await second.commit()
        await expectRecords(topic, ['2:second'])
      }
    )
  }

  await check(
    'classic group: consumed offsets take effect on commit, not on abort',
    async ({ newProducer, newMember }) => {
      const [source, sink] = [await createTestTopic('source'), await createTestTopic('sink')]
      const groupId = uniqueName('kafkajs', 'group')
      await send(
        source,
        ['a', 'b', 'c', 'd'].map(value => ({ value }))
      )
      const producer = await newProducer()
      const committed = async () =>
        (await admin.fetchOffsets({ groupId, topics: [source] }))[0].partitions[0].offset
      // Starts a new member, and leaves a transaction open that covers its first two records.
      async function transformTwo(expected) {
        const member = await newMember(groupId, source)
        await waitForRecords(member, 2)
        const records = member.received.slice(0, 2)
        expect('consumed records', expected, describe(records))
        const transaction = await producer.transaction()
        const values = records.map(record => String(record.value).toUpperCase())
        await write(transaction, sink, values)
        const offset = String(Number(records[1].offset) + 1)
        await transaction.sendOffsets({
          consumerGroupId: groupId,
          topics: [{ topic: source, partitions: [{ partition: 0, offset }] }]
        })
        await member.close()
        return transaction
      }
      const first = await transformTwo(['0:a', '1:b'])
      expect('offset before the commit', '-1', await committed())
      await first.commit()
      await eventually('offset 2 is committed', async () => (await committed()) === '2')
      await (await transformTwo(['2:c', '3:d'])).abort()
      const last = await transformTwo(['2:c', '3:d'])
      expect('offset after the abort', '2', await committed())
      await last.commit()
      await eventually('offset 4 is committed', async () => (await committed()) === '4')
      await expectRecords(sink, ['0:A', '1:B', '6:C', '7:D'])
    }
  )
}
