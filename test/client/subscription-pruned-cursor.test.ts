/** READ-27: the five honest signers of seven have pruned a cursor, and the other two try to hide that. */
// runs in CI
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { WebSocketServer } from 'ws'
import { createEndpoints } from '../../src/lib/client/connections/endpoints.js'
import { Subscription } from '../../src/lib/client/subscribing/subscription.js'
import type { StreamVerification } from '../../src/lib/client/subscribing/verified-stream.js'
import { CAPABILITIES_HEADER } from '../../src/lib/protocol/contract/capabilities.js'
import { cursorText, historyText } from '../../src/lib/protocol/contract/cursor.js'
import { afterTest, cleanUp } from '../node/subscription-fixture.js'
import { until } from '../until.js'

test.after.each(cleanUp)

/** An `idle` node sends a first cursor and hangs up. An `old` one also claims to check no history. */
type Role = 'pruned' | 'idle' | 'old'

const CURSOR = { reached: '0-', history: historyText(1n), partial: new Map() }
const MAX_ROUNDS = 10

/** Returns whether the subscription gives up its cursor within a few rounds. */
async function restarts(roles: Role[]): Promise<boolean> {
  let [attempts, hasRestarted] = [0, false]
  const servers = roles.map((role) =>
    new WebSocketServer({
      host: '127.0.0.1',
      port: 0,
      verifyClient: ({ req }, accept) => {
        attempts++
        hasRestarted ||= !req.url?.includes('history=')
        accept(role !== 'pruned', 410)
      },
    })
      .on('headers', (headers) => role === 'idle' && headers.push(`${CAPABILITIES_HEADER}: subscribe-history`))
      .on('connection', (socket) => socket.send(JSON.stringify(CURSOR), () => setTimeout(() => socket.close(), 20))),
  )
  await Promise.all(servers.map((server) => once(server, 'listening')))
  for (const server of servers) afterTest(() => server.close())
  const addresses = servers.map((server) => `http://127.0.0.1:${(server.address() as AddressInfo).port}`)
  const signers = createEndpoints(addresses, 'signer', { connections: 1 })
  const verification = {
    isPinned: false,
    nodes: { culprits: { has: () => false, report: (_: unknown, reason: string) => new Error(reason) } },
    verifier: {
      manifest: { n: 7, deltaMs: 0 },
      signers: { find: async () => {}, list: () => signers },
      followClusterFile: async () => {},
      replies: () => ({ needed: 4 }),
    },
  } as unknown as StreamVerification
  const subscription = new Subscription(
    signers,
    () => {},
    { after: cursorText(CURSOR), missed() {}, warning() {} },
    { firstPauseMs: 1, lastPauseMs: 1, prunedPatienceMs: 0 },
    verification,
  )
  subscription.opened.catch(() => {})
  afterTest(() => subscription.close())
  await until('an outcome', () => hasRestarted || attempts > MAX_ROUNDS * roles.length)
  return hasRestarted
}

for (const liars of [
  ['idle', 'idle'],
  ['old', 'pruned'],
  ['idle', 'old'],
  ['old', 'old'],
] as const)
  test(`the subscription restarts although two signers act as ${liars.join(' and ')}`, async () => {
    assert.ok(await restarts([...liars, ...Array<Role>(5).fill('pruned')]))
  })

test.run()
