// A minimal test harness. Each check prints one line, which run.sh parses:
// `ok <description>` or `FAIL <description>: <reason>`.
import { isDeepStrictEqual, inspect } from 'node:util'

export const WAIT_TIMEOUT_MS = 60_000
const CHECK_TIMEOUT_MS = 180_000
export const COMPRESSIONS = ['none', 'gzip', 'snappy', 'lz4', 'zstd']
const runId = process.hrtime.bigint().toString(16) + Date.now().toString(16)
let passed = 0
let failed = 0
let nameCounter = 0

// Runs one check. It passes if `body` resolves before the timeout. If CHECKS is set, only
// checks whose description starts with it run.
export async function runCheck(description, body) {
  if (!description.startsWith(process.env.CHECKS ?? '')) return
  try {
    await withTimeout(CHECK_TIMEOUT_MS, 'the check finishes', body())
    passed++
    console.log(`ok ${description}`)
  } catch (thrown) {
    failed++
    const kind = thrown instanceof Mismatch ? '' : `${thrown.name}: `
    console.log(`FAIL ${description}: ${kind}${String(thrown.message).replaceAll('\n', ' ')}`)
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

export function finishSuite() {
  console.log(`${passed} checks passed, ${failed} failed`)
  process.exit(failed ? 1 : 0)
}
