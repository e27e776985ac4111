/** Tests when upgrades and repairs are valid, and that their approvals cannot be reused. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { FENCE_KEYS, isFence, MACHINE_FENCE_KEYS } from '../../../src/lib/protocol/model/dependency-keys.js'
import { type Manifest, makeManifest } from '../../../src/lib/protocol/model/manifest.js'
import { LIMITS } from '../../../src/lib/protocol/model/protocol-limits.js'
import {
  approve,
  decodeReconfiguration,
  makeReconfigurationTransaction,
  manifestAfter,
  type ReconfigurationStep,
  type ReconfigurationVersion,
  validateReconfiguration,
} from '../../../src/lib/protocol/model/reconfiguration.js'
import type { Transaction } from '../../../src/lib/protocol/model/transaction.js'
import { getSigners } from '../../../src/lib/simulator/signer-keys.js'
import { change } from '../core/membership/eviction.js'
import { FAKE, SmallCluster } from '../core/small-cluster.js'

const signers = getSigners(FAKE, { n: 3, tolerance: '1/2', deltaMs: 0, fanout: 2, regions: [], timing: {} })
const file = (digit: string, version: string) => `sha256:${digit.repeat(64)}/${version}`
const [A, B, KEYED] = [file('a', '3'), file('b', '3'), file('c', 'keyed')]
const txId = (n: number) => n.toString(16).padStart(64, '0')
const upgrade = (machine: string): ReconfigurationStep => ({ type: 'upgrade', machine })
const repair = (machine: string, ...ids: number[]): ReconfigurationStep => ({
  type: 'repair',
  machine,
  transactions: ids.map(txId),
})
const running = (machine: string, retentionSeconds?: number) =>
  makeManifest({ ...signers.manifest, machine, retentionSeconds })

/** Builds the transaction of a step from approvals that may have been given for something else. */
function transactionOf(
  manifest: Manifest,
  step: ReconfigurationStep,
  { approvedIn = manifest, approved = step, version = 2 as ReconfigurationVersion } = {},
): Transaction {
  const approvals = new Map(
    signers.keys.map(({ bls }, i) => [i, approve(FAKE.bls, approvedIn, approved, bls, version)]),
  )
  return makeReconfigurationTransaction(FAKE, manifest, step, approvals, Uint8Array.of(0), version) as Transaction
}

function problemOf(...args: Parameters<typeof transactionOf>): string {
  return validateReconfiguration(FAKE, args[0], transactionOf(...args)) ?? 'valid'
}

test('a step is valid only for a file, and an upgrade never turns keyed state into whole state', () => {
  for (const [current, step, expected] of [
    ['ledger', upgrade(A), /^valid$/],
    ['ledger/3', upgrade(KEYED), /^valid$/],
    ['ledger/4', upgrade(KEYED), /^valid$/],
    [file('a', '2'), repair(B, 1, 2), /^valid$/],
    [A, repair(A, 1), /^valid$/],
    [KEYED, repair(file('d', 'keyed'), 1), /^valid$/],
    [KEYED, upgrade(file('d', 'quickjs4-1000-32-1024/keyed')), /^valid$/],
    [KEYED, upgrade(file('d', 'quickjs5-1000-32-1024/keyed')), /must be a file/],
    [A, upgrade(A), /runs this state machine already/],
    [A, upgrade('ledger/3'), /must be a file/],
    [A, upgrade(file('b', '2')), /must be a file/],
    [A, upgrade(file('B', '3')), /must be a file/],
    [A, upgrade('sha256:../../x/3'), /must be a file/],
    [KEYED, upgrade(A), /cannot be replaced by a whole-state machine/],
    ['documents/5', upgrade(A), /cannot be replaced by a whole-state machine/],
    ['documents/6', upgrade(A), /cannot be replaced by a whole-state machine/],
    // A repair can cancel a failed upgrade to a keyed state machine.
    [KEYED, repair(A, 1), /^valid$/],
    [A, repair(B), /at least one transaction/],
    [A, repair(B, 2, 1), /sorted and unique/],
    [A, repair(B, 1, 1), /sorted and unique/],
  ] as const)
    assert.match(problemOf(running(current), step), expected, `${current} ${JSON.stringify(step)}`)
  assert.match(problemOf(running(A), upgrade(B), { version: 1 }), /needs a version 2 reconfiguration/)
  const ids = Array.from({ length: LIMITS.transactionsPerRepair + 1 }, (_, i) => i + 1)
  assert.is(problemOf(running(A), repair(B, ...ids.slice(1))), 'valid')
  assert.match(problemOf(running(A), repair(B, ...ids)), /transactions/)
})

test('the keys of a step cannot be changed, so that earlier releases stop at exactly these steps', () => {
  const manifest = running(A)
  const [upgrading, renewing] = [upgrade(B), { type: 'renew', time: 1 } as const].map((step) =>
    transactionOf(manifest, step),
  ) as [Transaction, Transaction]
  assert.equal(upgrading.deps, MACHINE_FENCE_KEYS)
  for (const changed of [
    { ...upgrading, deps: [...FENCE_KEYS] },
    { ...renewing, deps: [...MACHINE_FENCE_KEYS] },
  ])
    assert.match(validateReconfiguration(FAKE, manifest, changed) ?? '', /needs the dependency keys/)
  assert.not.ok(isFence([...MACHINE_FENCE_KEYS, 'x']) || isFence(['musig:epoch', 'musig:machine']))
})

for (const retentionSeconds of [undefined, 60]) {
  test(`approvals count for one step, once (retention ${retentionSeconds})`, () => {
    const first = running(A, retentionSeconds)
    const second = manifestAfter(first, upgrade(B))
    assert.equal([second.machine, second.clusterId, second.signers], [B, first.clusterId, first.signers])
    const third = manifestAfter(second, upgrade(A))
    assert.match(problemOf(third, upgrade(B), { approvedIn: first }), /^approvals with /)
    for (const approved of [upgrade(B), repair(B, 1), repair(B, 1, 3), repair(A, 1, 2)])
      assert.match(problemOf(first, repair(B, 1, 2), { approved }), /^approvals with /)
    const repaired = manifestAfter(first, repair(A, 1))
    assert.match(problemOf(repaired, repair(A, 1), { approvedIn: first }), /^approvals with /)
    const renewed = manifestAfter(second, { type: 'renew', time: 1 })
    assert.is(renewed.machine, B)
    const afterRenewal = problemOf(renewed, upgrade(A), { approvedIn: second })
    assert.match(afterRenewal, retentionSeconds ? /^valid$/ : /^approvals with /)
  })
}

test('signers order both steps among transactions that use the reserved keys', () => {
  const cluster = new SmallCluster({ n: 4 })
  for (const [i, step] of [upgrade(A), { type: 'renew', time: 1 } as const, repair(B, 1), upgrade(KEYED)].entries()) {
    const { manifest } = cluster.signers[0]?.journal ?? cluster
    cluster.submit(1, cluster.transaction(['musig:machine']))
    const { transaction } = change(cluster, step, manifest, 2)
    cluster.submit(0, transaction)
    cluster.submit(2, cluster.transaction(['musig:fence', 'musig:machine']))
    cluster.run(2000)
    // A driver starts the core again for each epoch.
    cluster.restartEach()
    cluster.run(3000)
    for (const { journal } of cluster.signers.filter((signer) => signer !== undefined)) {
      assert.equal([journal.manifest.epoch, journal.manifest.machine], [i + 1, [A, A, B, KEYED][i]])
      assert.is(journal.manifest.manifestId, decodeReconfiguration(transaction).manifest)
      assert.is(journal.logs.count, 3 * (i + 1))
    }
  }
})

test.run()
