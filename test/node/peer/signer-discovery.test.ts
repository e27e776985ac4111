// runs in CI
/**
 * When a signer searches for its eviction. Without TLS, whoever listens at a signer's address must
 * not be able to pose as a witness.
 */
import type { Server } from 'node:http'
import { pino } from 'pino'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { WebSocket, WebSocketServer } from 'ws'
import { fake } from '../../../src/lib/base/bls/fake-signatures.js'
import { toHex } from '../../../src/lib/base/bytes.js'
import { present } from '../../../src/lib/base/errors.js'
import { type Discovered, SignerDiscovery } from '../../../src/lib/node/peer/signer-discovery.js'
import { LINK_HEADERS } from '../../../src/lib/protocol/contract/capabilities.js'
import { Journal } from '../../../src/lib/protocol/core/journal/journal.js'
import { manifestToJson } from '../../../src/lib/protocol/model/manifest.js'
import { nodeEd25519 } from '../../../src/lib/system/crypto/ed25519.js'
import { Dice } from '../../simulation/dice.js'
import { virtualizeGlobals } from '../../simulation/replicas/virtual-globals.js'
import { VirtualTime } from '../../simulation/replicas/virtual-time.js'
import { until } from '../../until.js'
import { listen, startNode, stopAll, testCluster } from '../links/mesh.js'

// Five signers without the guard tolerate no Byzantine one, so two witnesses are enough.
const cluster = testCluster(5)
const { manifest } = cluster
const entryOf = (signer: number) => present(manifest.signers[signer], 'a signer')
const noAddresses = manifest.signers.map(() => undefined)

test.after.each(stopAll)

/** Listens, and claims that signer 1 has the link key of the signer `claimed`. */
async function listenAsSigner1(claimed = 1) {
  const listening = await listen()
  const [one, other] = [entryOf(1), entryOf(claimed)]
  const swapped = (key: Uint8Array) => (key === one.linkKey ? other.linkKey : key === other.linkKey ? one.linkKey : key)
  const signers = manifest.signers.map((signer) => ({ ...signer, linkKey: swapped(signer.linkKey) }))
  listening.server.on('request', (_, response) =>
    response
      .writeHead(200, { 'content-type': 'application/json' })
      .end(JSON.stringify(manifestToJson({ ...manifest, signers }))),
  )
  return listening
}

/** Starts a signer that refuses every peer as evicted. */
function refuseAs(signer: number, server: Server) {
  const peerList = { has: () => false, evictedIn: () => 1 }
  return startNode(cluster, signer, { server, addresses: noAddresses, peerList })
}

/**
 * Lets signer 0 ask at the address of signer 1, and returns the eviction that it then believes.
 * Signer 4 is the other witness.
 */
async function evictionBelievedAt({ server, port }: { server: Server; port: number }): Promise<number | undefined> {
  const witness = await listenAsSigner1()
  await refuseAs(4, witness.server)
  const discovered: Discovered = {}
  const journal = new Journal(manifest)
  const signer = { ...entryOf(0), mayBeEvicted: () => true, linkCount: () => 0 }
  const discovery = new SignerDiscovery({
    crypto: { bls: fake, ed25519: nodeEd25519 },
    log: pino({ level: 'silent' }),
    addresses: async () =>
      new Map([
        [toHex(entryOf(1).publicKey), `http://127.0.0.1:${port}`],
        [toHex(entryOf(4).publicKey), `http://127.0.0.1:${witness.port}`],
      ]),
    journal: () => journal,
    discovered,
    // The responders stay in epoch 0, where they would admit the real key of signer 0.
    ownerSecretKey: new Uint8Array(32).fill(7),
    signer,
    isNeeded: () => false,
    restart: () => {},
  })
  let dials = 0
  server.on('upgrade', () => dials++)
  discovery.start()
  try {
    await until('a refusal is believed, or the signer dials again', () => 'evictedIn' in discovered || dials > 1)
    return discovered.evictedIn
  } finally {
    discovery.stop()
  }
}

test('a signer believes the refusal of the signer whose address it has dialled', async () => {
  const address = await listenAsSigner1()
  await refuseAs(1, address.server)
  assert.is(await evictionBelievedAt(address), 1)
})

test('a refusal without a handshake does not count', async () => {
  const address = await listenAsSigner1()
  new WebSocketServer({ server: address.server }).on('connection', (webSocket) =>
    webSocket.close(4000, 'refused: not listed, and evicted in epoch 1'),
  )
  assert.is(await evictionBelievedAt(address), undefined)
})

test('a refusal after the relayed handshake of another signer does not count', async () => {
  const [address, real] = [await listenAsSigner1(2), await listen()]
  await startNode(cluster, 2, { server: real.server, addresses: noAddresses })
  const links = new WebSocketServer({ server: address.server })
  links.on('headers', (headers) => headers.push(...Object.entries(LINK_HEADERS).map((pair) => pair.join(': '))))
  links.on('connection', (victim) =>
    victim.once('message', (hello) => {
      const relay = new WebSocket(`ws://127.0.0.1:${real.port}/peer`, { headers: LINK_HEADERS })
      relay.on('error', () => {})
      relay.once('open', () => relay.send(hello))
      relay.once('message', (answer) => victim.send(answer))
      victim.once('message', () => victim.close(4000, 'refused: not listed, and evicted in epoch 1'))
    }),
  )
  assert.is(await evictionBelievedAt(address), undefined)
})

/** Returns the virtual second in which one of n signers, with these links, first starts a search. */
async function firstSearch(n: number, linksAt: (second: number) => number, isFed = false): Promise<number> {
  const time = new VirtualTime()
  const journal = new Journal({ ...manifest, n })
  if (isFed) Object.defineProperty(journal.logs, 'count', { get: () => Math.floor(time.now / 1000) })
  const restoreGlobals = virtualizeGlobals(time, new Dice('discovery'))
  try {
    const search = new Promise<number>((resolve) => {
      const discovery = new SignerDiscovery({
        crypto: { bls: fake, ed25519: nodeEd25519 },
        log: pino({ level: 'silent' }),
        addresses: async () => {
          discovery.stop()
          resolve(time.now / 1000)
          return new Map()
        },
        journal: () => journal,
        discovered: {},
        ownerSecretKey: new Uint8Array(32).fill(7),
        signer: { ...entryOf(0), mayBeEvicted: () => true, linkCount: () => linksAt(time.now / 1000) },
        isNeeded: () => false,
        restart: () => {},
      })
      discovery.start()
    })
    return await time.run(search, 600_000)
  } finally {
    restoreGlobals()
  }
}

test('a signer without links searches at the first check, and one that has gained links at the next', async () => {
  assert.is(await firstSearch(5, () => 0), 2)
  assert.is(await firstSearch(5, () => 2), 4)
})

test('in a large cluster, a signer searches 4n² ms after its links have peaked, or after two minutes', async () => {
  assert.is(await firstSearch(100, (second) => (second < 30 ? 1 : 2)), 30 + 40)
  // A link that keeps closing and opening does not prolong the wait.
  assert.is(await firstSearch(100, (second) => (second % 4 === 2 ? 2 : 1)), 2 + 40)
  assert.is(await firstSearch(500, () => 0), 120)
})

test('an evicted signer cannot prevent the search by supplying one old batch in each second', async () => {
  assert.is(await firstSearch(5, () => 0, true), 30)
})

test.run()
