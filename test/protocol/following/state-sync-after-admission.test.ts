/** The admission of a sixth signer raises f_s from 2 to 3. These tests show who confirms then. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { canVouchForHandover } from '../../../src/lib/protocol/core/journal/handover.js'
import { EpochWitnesses } from '../../../src/lib/protocol/following/epoch-confirmation.js'
import { signerEntry } from '../../../src/lib/protocol/model/manifest.js'
import { signerIndexOf } from '../../../src/lib/protocol/model/reconfiguration.js'
import { change } from '../core/membership/eviction.js'
import { FAKE, SmallCluster } from '../core/small-cluster.js'
import { BeginningBeside } from './joining-peer.js'

const NEWCOMER = 5

/** The new signer gets the last index, so that the others keep theirs. It does not run. */
function admitted() {
  const cluster = new SmallCluster({ n: 5, deltaMs: 50 })
  for (let byte = 1; ; byte++) {
    const secret = new Uint8Array(32).fill(byte)
    const signer = signerEntry(FAKE, secret, secret, 'newcomer')
    const { transaction, next } = change(cluster, { type: 'admit', signer }, cluster.manifest, 2)
    if (signerIndexOf(next, signer.publicKey) !== NEWCOMER) continue
    cluster.submit(0, transaction)
    cluster.run(5000)
    cluster.restartEach()
    cluster.run(1000)
    return { cluster, transaction, next }
  }
}

function isConfirmedBy(cluster: SmallCluster, linked: number[], confirm = 0): boolean {
  const beside = new BeginningBeside(cluster, { linked, confirm })
  beside.run(10_000)
  return beside.isOver
}

test('three of the previous five confirm a snapshot, until the new epoch has a batch', () => {
  const { cluster } = admitted()
  assert.not.ok(isConfirmedBy(cluster, [0, 1]))
  assert.not.ok(isConfirmedBy(cluster, [0, 1, 2], 4))
  assert.ok(isConfirmedBy(cluster, [0, 1, 2]))
  cluster.submit(0, cluster.transaction(['key']))
  cluster.run(10_000)
  assert.not.ok(isConfirmedBy(cluster, [0, 1, 2]))
  assert.ok(isConfirmedBy(cluster, [0, 1, 2, 3]))
})

test('the same three vouch for the size of a large snapshot', () => {
  const { cluster } = admitted()
  const isDownloadedFrom = (linked: number[]): boolean => {
    const beside = new BeginningBeside(cluster, {
      linked,
      bend: (_, message) => (message.type === 'snapshot' ? { ...message, machineBytes: 2 ** 27 } : message),
    })
    beside.run(10_000)
    return beside.asked.some(({ message }) => message.type === 'part-request')
  }
  assert.equal([isDownloadedFrom([0, 1]), isDownloadedFrom([0, 1, 2])], [false, true])
})

test('the new signer does not count towards the previous bound', () => {
  const { cluster, transaction, next } = admitted()
  const journal = cluster.signers[0]?.journal
  assert.is(journal && canVouchForHandover(journal, [0, 1, 1, NEWCOMER]), false)
  const epochReportedBy = (signers: number[]) => {
    const witnesses = new EpochWitnesses(FAKE, cluster.manifest)
    const entries = next.signers.filter((_, signer) => signers.includes(signer))
    return entries.map(({ linkKey }) => witnesses.report(linkKey, { changes: [transaction] })).at(-1)?.epoch
  }
  assert.equal([epochReportedBy([0, 1, NEWCOMER]), epochReportedBy([0, 1, 2])], [undefined, 1])
})

test.run()
