// runs in CI
/** The signers of a wide process take a constant number of steps each for their links to each other. */
import { setImmediate as nextTurn } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { fake } from '../../../src/lib/base/bls/fake-signatures.js'
import { toHex } from '../../../src/lib/base/bytes.js'
import { present } from '../../../src/lib/base/errors.js'
import { LocalLinks } from '../../../src/lib/node/links/in-process-links.js'
import { LinkReports } from '../../../src/lib/node/links/link-reports.js'
import { createTransport } from '../../../src/lib/node/links/transport.js'
import { Driver } from '../../../src/lib/node/replica/driver.js'
import { LinkTurns } from '../../../src/lib/node/replica/link-turns.js'
import { ClockExchange } from '../../../src/lib/node/replica/voting/clock-exchange.js'
import { Lag } from '../../../src/lib/node/replica/voting/lag.js'
import type { Effect, Event } from '../../../src/lib/protocol/core/events-and-effects.js'
import { Signer } from '../../../src/lib/protocol/core/signer.js'
import { LOCAL_TIMING, type Manifest } from '../../../src/lib/protocol/model/manifest.js'
import { encodeMessage, type Message, messageCodec } from '../../../src/lib/protocol/model/message.js'
import { systemClock } from '../../../src/lib/system/clock.js'
import { nodeEd25519 } from '../../../src/lib/system/crypto/ed25519.js'
import { testManifest } from '../../manifest.js'
import { until } from '../../until.js'
import { HeldStore, RecordingTransport } from '../memory-ports.js'
import { frame, testCluster } from './mesh.js'

const N = 80
const crypto = { bls: fake, ed25519: nodeEd25519 }
const idle = { executed: () => {}, failed: (error: Error) => assert.unreachable(error.message) }

/** A signer with its driver and its links, and with the observers that decide whether it is ready. */
function openSigner(manifest: Manifest, self: number, linkSecretKey: Uint8Array, local: LocalLinks) {
  const addresses = manifest.signers.map(() => undefined)
  const transport = createTransport({ self, manifest, crypto, linkSecretKey, addresses, local })
  const keys = { linkSecretKey, blsSecretKey: new Uint8Array(32) }
  const signer = new Signer({ self, manifest, crypto, ...keys, check: () => undefined, reportsSending: true })
  const lag = new Lag({ journal: () => signer.journal, sources: () => manifest, applied: () => 0, now: () => 0 })
  const clocks = new ClockExchange({
    manifest: () => manifest,
    self: () => self,
    send: (to, message) => driver.sendNow(to, message),
    sharesClock: (other) => transport.sharesClockWith?.(other) === true,
    log: { info() {}, warn() {} },
    clock: systemClock,
  })
  const steps: Event[] = []
  const recordStep = (event: Event): void => {
    lag.onStep(event)
    if (event.type !== 'tick') steps.push(event)
  }
  const driver: Driver = new Driver({
    ...{ ...idle, transport, turns: local.turns, steppable: signer, store: new HeldStore() },
    ...{ clusterId: manifest.clusterId, peersFrom: manifest.n, deltaMs: manifest.deltaMs },
    observers: [clocks, { recordStep }],
  })
  const stop = () => driver.stop().then(() => transport.stop())
  return { signer, driver, lag, clocks, steps, stop }
}

test('starting and stopping take a few steps for each signer, and every signer knows all others', async () => {
  const cluster = testCluster(N)
  const timing = { ...LOCAL_TIMING, syncIntervalMs: 600_000 }
  const manifest = testManifest([...cluster.manifest.signers], { deltaMs: 50, timing })
  const local = new LocalLinks(manifest.signers.map(({ publicKey }) => toHex(publicKey)))
  const all = cluster.linkSecretKeys.map((key, self) => openSigner(manifest, self, key, local))
  try {
    for (const { driver } of all) {
      await driver.start()
      await nextTurn()
    }
    await until('every SYNC', () => all.every(({ signer }) => signer.components.logSync.hasScannedLogs(N - 1)))
    for (const { signer, lag, clocks, steps } of all) {
      assert.equal([signer.connected.size, lag.witnessed, clocks.read().isConfirmed], [N - 1, 0, true])
      assert.equal(clocks.status().skewMs, Array(N).fill(0))
      assert.ok(steps.length <= 12, `${steps.length} steps`)
    }
    const { signer, clocks, steps } = present(all[0], 'the first signer')
    steps.length = 0
    await Promise.all(all.slice(1).map(({ stop }) => stop()))
    await until('the end of the links', () => signer.connected.size === 0)
    assert.is(steps.filter(({ type }) => type !== 'sent').length, 1)
    assert.equal(clocks.status().skewMs, [0, ...Array(N - 1).fill(null)])
  } finally {
    await Promise.all(all.map(({ stop }) => stop()))
  }
})

test('a signer of a wide process probes the others more rarely', () => {
  const { manifest, linkSecretKeys } = testCluster(4)
  const keys = { linkSecretKey: present(linkSecretKeys[0], 'a link key'), blsSecretKey: new Uint8Array(32) }
  const firstProbeAt = (signersInProcess: number) => {
    const signer = new Signer({ self: 0, manifest, crypto, ...keys, check: () => undefined })
    signer.step({ type: 'start', now: 0, signersInProcess })
    signer.step({ type: 'connected', now: 0, signer: 1 })
    signer.components.adaptiveTimeouts.startProbing()
    const isProbe = (effect: Effect) => effect.type === 'send' && effect.message.type === 'heads-request'
    return [250, 500, 1000].find((now) => signer.step({ type: 'tick', now }).some(isProbe))
  }
  assert.equal([firstProbeAt(64), firstProbeAt(256)], [250, 1000])
})

test('frames that share a copy keep their content, and a muted signer gets no votes', async () => {
  const { manifest, linkSecretKeys } = testCluster(N)
  const local = new LocalLinks(manifest.signers.map(({ publicKey }) => toHex(publicKey)))
  const addresses = manifest.signers.map(() => undefined)
  const all = linkSecretKeys.map((linkSecretKey, self) =>
    createTransport({ self, manifest, crypto, linkSecretKey, addresses, local }),
  )
  const received: string[] = []
  for (const [self, transport] of all.entries())
    await transport.start({
      message: (_, bytes) => received.push(`${self}: ${bytes}`),
      connected() {},
      disconnected() {},
    })
  try {
    const sender = present(all[0], 'the first signer')
    await until('the links', () => sender.connected().length === N - 1)
    const buffer = Uint8Array.of(7)
    for (const to of [1, 2]) sender.send(to, buffer)
    sender.send(3, buffer.fill(8))
    buffer.fill(9)
    await until('the frames', () => received.length === 3)
    assert.equal(received, ['1: 7', '2: 7', '3: 8'])
    const votes = () => [1, 2].map((signer) => all[signer]?.isVoting(0))
    sender.setVoting(true)
    assert.equal(votes(), [true, true])
    sender.setMuted([2])
    assert.equal(votes(), [true, false])
    sender.setMuted([])
    sender.setVoting(false)
    assert.equal(votes(), [false, false])
  } finally {
    await Promise.all(all.map((transport) => transport.stop()))
  }
})

test('equal frames form a group, but none overtakes an earlier frame or change', async () => {
  const local = new LocalLinks(Array.from({ length: N }, (_, i) => String(i)))
  const reports = new LinkReports(local)
  const seen: string[] = []
  const text = (what: string | Uint8Array) => (typeof what === 'string' ? what : new TextDecoder().decode(what))
  reports.handlers = {
    message: (from, bytes) => seen.push(`${from} ${text(bytes)}`),
    group: (signers, what) => seen.push(`${signers} ${text(what)}`),
    connected: (signer) => seen.push(`${signer} connected`),
    disconnected() {},
  }
  // What a delivery adds waits until that delivery has ended.
  reports.add(() => {
    for (const from of [1, 2]) reports.onLocalFrame(from, frame('a'))
    reports.onLocalFrame(3, frame('b'))
    reports.onLocalFrame(3, frame('a'))
    reports.onLocalChange([4], 'connected')
    reports.onLocalFrame(4, frame('a'))
  })
  await until('all entries', () => local.inbox?.waitingSince === undefined)
  reports.onLocalFrame(5, frame('a'))
  await until('the last frame', () => local.inbox?.waitingSince === undefined)
  assert.equal(seen, ['1,2 a', '3 b', '3 a', '4 connected', '4 a', '5 a'])
})

test('a driver takes one step only for SYNC messages, and only for senders whose earlier frames are handled', async () => {
  const [clusterId, transport, turns] = ['11'.repeat(32), new RecordingTransport(), new LinkTurns(systemClock)]
  const steps: string[] = []
  const describe = (event: Event): string => {
    if (event.type === 'group') return event.events.map(describe).join(' and ')
    return event.type === 'message' ? `${event.message.type} of ${event.from}` : event.type
  }
  const step = (event: Event) => {
    steps.push(describe(event))
    return []
  }
  const steppable = { takesGroups: true, wakeAt: undefined, step }
  const driver = new Driver({ ...idle, steppable, clusterId, peersFrom: N, transport, turns, store: new HeldStore() })
  await driver.start()
  const encode = (message: Message) => encodeMessage(messageCodec(clusterId), message)
  const [rest, sync] = [encode({ type: 'rest' }), encode({ type: 'sync', executed: 0, digest: clusterId, from: 0 })]
  transport.handlers?.group?.([1, 2], rest)
  // Signer 3 is over its share, so its next frame waits for its turn.
  turns.charge(3, 1_000_000)
  transport.handlers?.message(3, rest)
  transport.handlers?.group?.([1, 2, 3], sync)
  await until('the turn of signer 3', () => ['rest of 3', 'sync of 3'].every((one) => steps.join().includes(one)))
  await driver.stop()
  assert.equal(steps, ['start', 'rest of 1', 'rest of 2', 'sync of 1 and sync of 2', 'rest of 3', 'sync of 3'])
})

test.run()
