// Runs the checks that pytest selects. clients/check_program.py describes the protocol.
import { createInterface } from 'node:readline'
import { isDeepStrictEqual, inspect } from 'node:util'

export const WAIT_TIMEOUT_MS = 60_000
const CHECK_TIMEOUT_MS = 180_000
export const COMPRESSIONS = ['none', 'gzip', 'snappy', 'lz4', 'zstd']
const runId = process.hrtime.bigint().toString(16) + Date.now().toString(16)
const commands = createInterface({ input: process.stdin })[Symbol.asyncIterator]()
let nameCounter = 0

// Runs one check. It passes if `body` resolves before the timeout.
export async function runCheck(description, body) {
  console.log(`check ${description}`)
  if ((await commands.next()).value !== 'run') return
  try {
    await withTimeout(CHECK_TIMEOUT_MS, 'the check finishes', body())
    console.log('ok')
  } catch (thrown) {
    console.error(thrown)
    const kind = thrown instanceof Mismatch ? '' : `${thrown.name}: `
    console.log(`FAIL ${kind}${String(thrown.message).replaceAll('\n', ' ')}`)
  }
}

class Mismatch extends Error {}

export function withTimeout(ms, what, promise) {
  let timer
  const timedOut = new Promise((resolve, reject) => {
    timer = setTimeout(
      () => reject(new Mismatch(`timed out after ${ms} ms waiting until: ${what}`)),
      ms
    )
  })
  return Promise.race([promise, timedOut]).finally(() => clearTimeout(timer))
}

export function expect(what, expected, actual) {
  if (!isDeepStrictEqual(expected, actual))
    throw new Mismatch(`${what}: expected ${formatValue(expected)}, got ${formatValue(actual)}`)
}

function formatValue(value) {
  const text = inspect(value, { depth: 5, breakLength: Infinity })
  return text.length < 200 ? text : text.slice(0, 200) + '...'
}

export const sleep = ms => new Promise(resolve => setTimeout(resolve, ms))

export async function eventually(what, condition) {
  const deadline = Date.now() + WAIT_TIMEOUT_MS
  while (!(await condition())) {
    if (Date.now() > deadline)
      throw new Mismatch(`timed out after ${WAIT_TIMEOUT_MS} ms waiting until: ${what}`)
    await sleep(50)
  }
}

// Verifies that `body` fails with the Kafka error `expected`. The function `errorCodeOf` extracts
// the error name from the exception.
export async function expectError(expected, errorCodeOf, body) {
  try {
    await body()
  } catch (rejection) {
    if (rejection instanceof Mismatch) throw rejection
    expect('error code', expected, errorCodeOf(rejection))
    return
  }
  throw new Mismatch(`expected ${expected}, but the call succeeded`)
}

// Returns a topic or group name that is unique across runs.
export const uniqueName = (client, hint) => `${client}-${runId}-${hint}-${++nameCounter}`

// Returns incompressible pseudorandom bytes that are the same in every run.
export function randomBytes(length) {
  const bytes = Buffer.alloc(length)
  let state = 0x9e3779b9
  for (let i = 0; i < length; i++) {
    state ^= state << 13
    state ^= state >>> 17
    state ^= state << 5
    bytes[i] = state & 255
  }
  return bytes
}

export const generate = (n, makeItem) => Array.from({ length: n }, (_, i) => makeItem(i))
