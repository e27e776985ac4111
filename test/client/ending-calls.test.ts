/** CLIENT-21 and CLIENT-22 in virtual time: calls end soon after their timeout, and at `close`. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { MusigError } from '../../src/lib/base/errors.js'
import { Client } from '../../src/lib/client/client.js'
import { ConnectionFailed } from '../../src/lib/client/connections/http-call.js'
import { platform } from '../../src/lib/client/platform/node.js'
import type { Platform } from '../../src/lib/client/platform/platform.js'
import { Dice } from '../simulation/dice.js'
import { Program } from '../simulation/replicas/clients/program.js'
import { replaceProperties, virtualizeGlobals } from '../simulation/replicas/virtual-globals.js'
import { VirtualTime } from '../simulation/replicas/virtual-time.js'

const BYTES = Uint8Array.of(1)
const TRANSACTION = { deps: ['k'], payload: BYTES, client: null, nonce: BYTES, expiry: null, signature: null }
const sleep = (delayMs: number) => new Promise((resolve) => setTimeout(resolve, delayMs))

/** Runs a script with a client whose requests all go to `send`, and returns what stays open. */
async function run(
  send: Platform['send'],
  script: (client: Client) => Promise<void>,
  limitMs = 60_000,
): Promise<string[]> {
  const [time, program] = [new VirtualTime(), new Program(platform)]
  const cleanUps = [
    virtualizeGlobals(time, new Dice('calls')),
    replaceProperties(platform, { send }),
    Program.stopTracking,
  ]
  try {
    await time.run(
      program.run(() => script(new Client({ addresses: ['http://127.0.0.1:1'], verify: false }))),
      limitMs,
    )
    return [...program.handles].map(({ description }) => description)
  } finally {
    for (const cleanUp of cleanUps) cleanUp()
  }
}

const CALLS: Record<string, (client: Client, timeoutMs: number) => Promise<unknown>> = {
  submit: (client, timeoutMs) => client.submit(TRANSACTION, { timeoutMs }),
  read: (client, timeoutMs) => client.read('k', { timeoutMs }),
  show: (client, timeoutMs) => client.show('abcdef', { timeoutMs }),
}

for (const [name, call] of Object.entries(CALLS))
  test(`${name} ends within two seconds of its timeout, although a step goes on`, async () => {
    const stall = () => new Promise(() => {})
    await run(stall, async (client) => {
      const error = await Promise.race([call(client, 500).catch((thrown: unknown) => thrown), sleep(2_500)])
      assert.ok(error instanceof MusigError && error.code === 'TIMED_OUT' && !error.definite)
      assert.match(error.message, 'within 500 ms')
    })
  })

const HOUR_MS = 3_600_000

/** Like a node without a quorum, it waits as long as a request asks, but at most five minutes. */
const waitInVain: Platform['send'] = async ({ url }) => {
  const askedMs = url.searchParams.get('timeoutMs')
  if (askedMs === null) return { status: 'ready' }
  await sleep(Math.min(Number(askedMs), 300_000))
  throw new MusigError('TIMED_OUT', 'not executed within 300000 ms', { isMaybe: true })
}

const WAITING_CALLS: typeof CALLS = {
  submit: (client, timeoutMs) => client.submit(TRANSACTION, { timeoutMs }),
  submitAll: async (client, timeoutMs) => (await client.submitAll([TRANSACTION], { timeoutMs }))[0],
  read: (client, timeoutMs) => client.read('k', { timeoutMs }),
  wait: (client, timeoutMs) => client.wait('ab'.repeat(32), { timeoutMs }),
  queryAs: (client, timeoutMs) => client.queryAs('ab'.repeat(32), 'k', { timeoutMs }),
  dryRun: (client, timeoutMs) => client.dryRun(TRANSACTION, { timeoutMs }),
}

for (const [name, call] of Object.entries(WAITING_CALLS))
  test(`${name} waits for its whole timeout, although a node waits for only five minutes`, async () => {
    const script = async (client: Client) => {
      const startedAt = performance.now()
      const endless = call(client, Number.POSITIVE_INFINITY).catch((thrown: unknown) => thrown)
      const error = await call(client, HOUR_MS / 3).catch((thrown: unknown) => thrown)
      assert.ok(error instanceof MusigError && error.code === 'TIMED_OUT' && !error.definite, String(error))
      assert.is(Math.round((performance.now() - startedAt) / 60_000), 20)
      assert.is(await Promise.race([endless, sleep(HOUR_MS / 3).then(() => 'waiting')]), 'waiting')
      client.close()
    }
    await run(waitInVain, script, HOUR_MS)
  })

test('a closed client neither sends a transaction again nor probes the signer', async () => {
  let requests = 0
  const send: Platform['send'] = async ({ signal }) => {
    if (!signal?.aborted) requests++
    await sleep(20)
    throw new ConnectionFailed('the connection was reset', true, true)
  }
  const open = await run(send, async (client) => {
    client.submit(TRANSACTION).catch(() => {})
    await sleep(10)
    client.close()
    await sleep(5_000)
  })
  assert.equal([requests, open], [1, []])
})

test.run()
