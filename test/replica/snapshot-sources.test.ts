// runs in CI
/** Byzantine sources cannot keep a signer in state sync away from the honest ones (SNAP-30, LOSS-23). */
import { test } from 'uvu'
import { present } from '../../src/lib/base/errors.js'
import type { Manifest } from '../../src/lib/core/model/manifest.js'
import type { Message } from '../../src/lib/core/model/message.js'
import {
  approve,
  makeReconfigurationTransaction,
  manifestAfter,
  type ReconfigurationStep,
} from '../../src/lib/core/model/reconfiguration.js'
import { SNAPSHOT_REFUSAL } from '../../src/lib/protocols/state-sync/snapshot-refusal.js'
import { FAKE } from '../core/small-cluster.js'
import { type Scenario, scenario } from './simulation/scenario.js'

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

async function leaveBehind(s: Scenario, ...signers: number[]): Promise<void> {
  for (const signer of signers) await s.commit(signer)
  s.cutOff(...signers)
  await s.commitUntilPruned(0)
}

const expectSnapshot = (s: Scenario, signer: number) =>
  s.expect('a snapshot is installed', () => s.host(signer).replica?.journal.stateSyncedCount)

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

test.run()
