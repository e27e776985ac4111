// runs in CI
/** Byzantine sources cannot keep a signer in state sync away from the honest ones (SNAP-30, LOSS-23). */
import { mock } from 'node:test'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toCbor } from '../../../src/lib/base/codec.js'
import { present } from '../../../src/lib/base/errors.js'
import { NodeContext } from '../../../src/lib/protocol/core/node-context.js'
import { isReconfiguration } from '../../../src/lib/protocol/model/dependency-keys.js'
import type { Manifest } from '../../../src/lib/protocol/model/manifest.js'
import { decodeMessage, encodeMessage, type Message, messageCodec } from '../../../src/lib/protocol/model/message.js'
import { LIMITS } from '../../../src/lib/protocol/model/protocol-limits.js'
import {
  approve,
  decodeReconfiguration,
  makeReconfigurationTransaction,
  manifestAfter,
  type ReconfigurationStep,
  reconfigurationCodec,
} from '../../../src/lib/protocol/model/reconfiguration.js'
import { SNAPSHOT_REFUSAL } from '../../../src/lib/protocol/state-sync/snapshot-refusal.js'
import { FAKE } from '../../protocol/core/small-cluster.js'
import { machineName } from '../../simulation/replicas/application.js'
import { type NodeName, type Scenario, scenario } from '../../simulation/replicas/scenario.js'

const SETTINGS = { tolerance: '1/3', retentionSeconds: 4 } as const

function tamper(s: Scenario, change: (from: number, to: number, message: Message) => Message | undefined): void {
  const numberOf = (name: string) => Number(name.split(' ')[1])
  s.cluster.network.tamper = (from, to, message) => change(numberOf(from), numberOf(to), message)
}

/** Appends approved steps that nobody has executed. The approvals are those of the first signers. */
function withPending(s: Scenario, signer: number, message: Message, steps: ReconfigurationStep[]): Message {
  if (message.type !== 'changes') return message
  let manifest: Manifest = s.replica(signer).journal.manifest
  const pending = steps.map((step) => {
    const before = manifest
    const keys = s.cluster.keys.slice(0, before.quorum)
    const approvals = new Map(keys.map(({ bls }, index) => [index, approve(FAKE.bls, before, step, bls, 2)]))
    manifest = manifestAfter(before, step)
    return present(makeReconfigurationTransaction(FAKE, before, step, approvals, new Uint8Array(16), 2), 'a step')
  })
  return { ...message, changes: [...message.changes, ...pending] }
}

const evictionOf = (s: Scenario, signer: number): ReconfigurationStep => ({
  type: 'evict',
  publicKey: s.host(signer).identity.publicKey,
})

const changesOf = (s: Scenario, signer: number) =>
  s.replica(signer).journal.epochs.chain.map(({ transaction }) => transaction)

async function leaveBehind(s: Scenario, ...signers: number[]): Promise<void> {
  for (const signer of signers) await s.commit(signer)
  s.cutOff(...signers)
  await s.commitUntilPruned(0)
}

const expectSnapshot = (s: Scenario, node: NodeName) =>
  s.expect('a snapshot is installed', () => s.host(node).replica?.journal.stateSyncedCount)

for (const renewals of [0, 1])
  test(`a source reports its own pending eviction after ${renewals} pending renewals`, () =>
    scenario({ ...SETTINGS, n: 4 }, async (s) => {
      const [liar, behind] = [0, 3]
      await leaveBehind(s, behind)
      const renewal: ReconfigurationStep = { type: 'renew', time: Math.floor(s.replica(liar).role.timeMs / 1000) }
      const steps = [...(renewals > 0 ? [renewal] : []), evictionOf(s, liar)]
      tamper(s, (from, to, message) => {
        if (from !== liar) return message
        return to === behind && message.type === 'changes' ? withPending(s, liar, message, steps) : undefined
      })
      s.reconnect()
      await expectSnapshot(s, behind)
    }))

test('two sources cannot pass the turn back and forth with a pending eviction', () =>
  scenario({ ...SETTINGS, n: 7 }, async (s) => {
    const [staying, leaving, behind] = [1, 2, 6]
    await leaveBehind(s, behind)
    let isFirstOffer = true
    tamper(s, (from, _, message) => {
      if (from === leaving) return withPending(s, from, message, [evictionOf(s, leaving)])
      if (message.type !== 'snapshot' || (from !== staying && !isFirstOffer)) return message
      isFirstOffer = false
      return SNAPSHOT_REFUSAL
    })
    s.reconnect()
    await expectSnapshot(s, behind)
  }))

test('a source cannot hand the turn back by dating an eviction to the epoch that the node is in', () =>
  scenario({ ...SETTINGS, n: 7 }, async (s) => {
    const [leaving, behind, refusing, liar] = [0, 1, 2, 3]
    await s.commit(behind)
    const { epoch } = s.replica(behind).journal.manifest
    const rival = withPending(s, behind, { type: 'changes', changes: changesOf(s, behind) }, [evictionOf(s, leaving)])
    await s.expect('the next epoch begins', () => s.replica(behind).journal.manifest.epoch > epoch)
    s.cutOff(behind)
    await s.commitUntilPruned(liar)
    tamper(s, (from, _, message) => {
      if (message.type !== 'changes') return message
      return from === liar ? rival : from === refusing ? SNAPSHOT_REFUSAL : message
    })
    s.reconnect()
    await expectSnapshot(s, behind)
  }))

test('a new signer cannot hand the turn back by leaving out the replacement that added it', () =>
  scenario({ ...SETTINGS, n: 7, peers: 1 }, async (s) => {
    // The manifest sorts signers by their keys, so these two are neighbours.
    const [before, added] = [4, 7]
    s.cutOff('peer 0')
    await s.commit(before)
    await s.reconfigure('replace', 0)
    await s.commit(before)
    const all = changesOf(s, before)
    const changes = all.slice(0, all.findIndex((one) => decodeReconfiguration(one).step.type === 'replace') + 1)
    await s.commitUntilPruned(before)
    await s.expectCaughtUp(before, added)
    let hasBegun = false
    tamper(s, (from, _, message) => {
      if (message.type === 'snapshot' && (from === before || from === added)) return SNAPSHOT_REFUSAL
      if (message.type !== 'changes') return message
      hasBegun ||= from === before
      if (from !== before && from !== added) return hasBegun ? message : SNAPSHOT_REFUSAL
      return { ...message, changes: from === added ? changes.slice(0, -1) : changes }
    })
    s.reconnect()
    await expectSnapshot(s, 'peer 0')
  }))

test('a source cannot keep its turn by dating an eviction to one missed epoch after another', () =>
  scenario({ ...SETTINGS, n: 5 }, async (s) => {
    const [liar, leaving, behind] = [0, 2, 4]
    await s.commit(behind)
    s.cutOff(behind)
    const missed: { manifest: Manifest; changes: ReturnType<typeof changesOf> }[] = []
    while (missed.length < 4) {
      const { epoch } = s.replica(liar).journal.manifest
      await s.commit(liar)
      await s.expect('the next epoch begins', () => s.replica(liar).journal.manifest.epoch > epoch)
      missed.push({ manifest: s.replica(liar).journal.manifest, changes: changesOf(s, liar) })
    }
    await s.reconfigure('evict', leaving)
    await s.commitUntilPruned(liar)
    const eviction = present(
      changesOf(s, liar).find((one) => decodeReconfiguration(one).step.type === 'evict'),
      'it',
    )
    const lists = missed.flatMap(({ manifest, changes }, i) => {
      if (i !== 0 && i !== 3) return i === 2 ? [changes] : []
      const { epoch, manifestId } = manifestAfter(manifest, evictionOf(s, leaving))
      const payload = toCbor(reconfigurationCodec, { ...decodeReconfiguration(eviction), epoch, manifest: manifestId })
      return [[...changes, { ...eviction, payload }]]
    })
    const asked: number[] = []
    tamper(s, (from, to, message) => {
      if (from === behind && message.type === 'lasting-snapshot-request') asked.push(to)
      if (from !== liar || message.type !== 'changes') return message
      return { ...message, changes: lists[asked.length - 1] ?? message.changes }
    })
    s.reconnect()
    await expectSnapshot(s, behind)
    assert.equal(asked.slice(0, 3), [liar, liar, 1])
  }))

test('a source cannot make the next one lose its turn by closing its link', () =>
  scenario({ ...SETTINGS, n: 4 }, async (s) => {
    const [liar, leaving, behind] = [0, 2, 3]
    await leaveBehind(s, behind)
    let isPending = false
    tamper(s, (from, to, message) => {
      if (from !== liar) return message
      if (to !== behind || message.type !== 'changes') return undefined
      isPending = !isPending
      if (!isPending) return message
      s.cluster.spawn(s.advance(0.1).then(() => s.freeze(liar)))
      s.cluster.spawn(s.advance(6_000).then(() => s.thaw(liar)))
      return withPending(s, liar, message, [evictionOf(s, leaving)])
    })
    s.reconnect()
    await expectSnapshot(s, behind)
  }))

test('two sources cannot keep the turns because the links of the others take a second to open', () =>
  scenario({ ...SETTINGS, n: 7 }, async (s) => {
    const [liars, leaving, behind] = [[0, 1], 5, 6]
    await leaveBehind(s, behind)
    let changes = 0
    tamper(s, (from, to, message) => {
      if (!liars.includes(from) || to !== behind) return message
      if (message.type === 'snapshot') return SNAPSHOT_REFUSAL
      if (message.type !== 'changes') return message
      const change = ++changes
      s.cutOff(behind, ...liars)
      s.cluster.spawn(s.advance(1_500).then(() => void (change === changes && s.reconnect())))
      return from === 0 ? withPending(s, from, message, [evictionOf(s, leaving)]) : message
    })
    s.reconnect()
    await expectSnapshot(s, behind)
  }))

test('a source cannot make a signer wait for the file of a state machine that is not in use', () =>
  scenario({ ...SETTINGS, n: 4 }, async (s) => {
    const [liar, behind] = [0, 3]
    await leaveBehind(s, behind)
    // Without this function, a simulated node looks for the files of later versions.
    const { config } = s.replica(behind).options
    const openVersion = present(config.openVersion, 'a way to start versions')
    delete config.openVersion
    tamper(s, (from, to, message) => {
      if (message.type === 'part') config.openVersion = openVersion
      if (from !== liar) return message
      return to === behind && message.type === 'changes'
        ? withPending(s, liar, message, [{ type: 'upgrade', machine: machineName(1) }])
        : undefined
    })
    s.reconnect()
    await expectSnapshot(s, behind)
  }))

test('a signer that has committed the fence of a pruned epoch suspects nobody', () =>
  scenario({ ...SETTINGS, n: 4 }, async (s) => {
    const behind = 3
    await s.commit(behind)
    const { journal } = s.replica(behind)
    const { epoch } = journal.manifest
    tamper(s, (_, to, message) => {
      const isWithheld = 'batch' in message && message.batch && !isReconfiguration(message.batch.keys)
      return to === behind && isWithheld ? undefined : message
    })
    for (let i = 0; i < 4; i++) await s.commit(0, [`key ${i}`])
    await s.expect('the epoch ends', () => s.replica(0).journal.manifest.epoch > epoch)
    const fence = present(s.replica(0).journal.epochs.chain.at(-1), 'the fence').batchId
    await s.expect('the fence is committed', () => journal.isDecided(fence))
    s.cutOff(behind)
    await s.commit(0)
    await s.expect('the epoch is collected', () => s.replica(0).journal.logs.horizonBatchIds[0] === fence)
    const suspicions: string[] = []
    mock.method(NodeContext.prototype, 'suspect', (_signer: number, _code: string, reason: string) =>
      suspicions.push(reason),
    )
    tamper(s, (_, __, message) => message)
    s.reconnect()
    await expectSnapshot(s, behind).finally(() => mock.restoreAll())
    assert.equal(suspicions, [])
  }))

test('a signer finds the current signers although enough useless ones stay linked', () =>
  scenario({ ...SETTINGS, n: 7, spareSigners: 3 }, async (s) => {
    const [liars, behind] = [
      [0, 1],
      [5, 6],
    ]
    await leaveBehind(s, ...behind)
    tamper(s, (_, __, message) => (message.type === 'snapshot' ? SNAPSHOT_REFUSAL : message))
    s.reconnect()
    await s.expect('state sync starts', () => behind.every((signer) => s.replica(signer).stateSync.attempt))
    s.cutOff(...behind)
    tamper(s, (_, __, message) => message)
    for (const leaving of [2, 3, 4]) {
      await s.reconfigure('replace', leaving)
      await s.commit(5 + leaving)
      s.kill(leaving)
    }
    tamper(s, (from, _, message) => {
      const isSource = liars.includes(from) && (message.type === 'changes' || message.type === 'snapshot')
      return isSource ? SNAPSHOT_REFUSAL : message
    })
    // The old links return before the new signers can be reached.
    s.cutOff(7, 8, 9)
    await s.advance(5_000)
    s.reconnect()
    for (const signer of behind) await expectSnapshot(s, signer)
  }))

const REQUESTS = [
  [{ type: 'lasting-state-request', from: 0 }, 'state'],
  [{ type: 'lasting-snapshot-request' }, 'snapshot'],
  [{ type: 'blocks-request', snapshot: 'ab'.repeat(32), at: 0, wanted: [] }, 'part'],
] as const

for (const [request, response] of REQUESTS)
  test(`a ${request.type} is answered however many links have sent one and closed`, () =>
    scenario({ ...SETTINGS, n: 4, retentionSeconds: 3600 }, async (s) => {
      const { clock } = s.replica(0).options
      const { setTimer } = clock
      // Work takes no virtual time, so this stands in for the pause after a response.
      clock.setTimer = (ms, work, isIdle) => setTimer.call(clock, isIdle ? ms + 5_000 : ms, work, isIdle)
      const { manifest } = s.replica(0).journal
      const codec = messageCodec(manifest.clusterId)
      const ask = async (node: number) => {
        const links = s.replica(node).options.network.temporaryLinks(manifest)
        const heard: string[] = []
        await links.start({
          connected: (signer) => signer === 0 && links.send(0, encodeMessage(codec, request as Message)),
          disconnected: () => {},
          message: (_, frame) => heard.push(decodeMessage(codec, frame).type),
        })
        return { links, heard }
      }
      const closing = await Promise.all(Array.from({ length: LIMITS.peers + 1 }, () => ask(1)))
      await s.advance(1_000)
      for (const { links } of closing) await links.stop()
      await s.advance(100)
      const { heard } = await ask(2)
      await s.expect('a response arrives', () => heard.includes(response), 400_000)
    }))

test('after a snapshot, which may have been outdated, a signer asks another source first', () =>
  scenario({ ...SETTINGS, n: 4 }, async (s) => {
    const syncOnce = async (): Promise<number> => {
      let source: number | undefined
      tamper(s, (from, to, message) => {
        if (to === 3 && message.type === 'changes') source ??= from
        return message
      })
      await leaveBehind(s, 3)
      s.reconnect()
      await s.expectCaughtUp()
      return present(source, 'the first source')
    }
    assert.is.not(await syncOnce(), await syncOnce())
  }))

test.run()
