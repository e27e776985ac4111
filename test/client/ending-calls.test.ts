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
async function run(send: Platform['send'], script: (client: Client) => Promise<void>): Promise<string[]> {
  const [time, program] = [new VirtualTime(), new Program(platform)]
  const cleanUps = [
    virtualizeGlobals(time, new Dice('calls')),
    replaceProperties(platform, { send }),
    Program.stopTracking,
  ]
  try {
    await time.run(
      program.run(() => script(new Client({ addresses: ['http://127.0.0.1:1'], verify: false }))),
      60_000,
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
