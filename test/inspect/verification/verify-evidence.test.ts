/** Evidence of later epochs verifies against the genesis manifest, and never frames a signer. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex } from '../../../src/lib/base/bytes.js'
import { toJson } from '../../../src/lib/base/codec.js'
import { FaultCollector } from '../../../src/lib/inspect/faults/fault-collector.js'
import { faultsText } from '../../../src/lib/inspect/faults/format-fault-report.js'
import {
  type EvidenceVerdict,
  evidenceText,
  judgeEvidence,
  judgeWithFolder,
} from '../../../src/lib/inspect/verification/verify-evidence.js'
import { areInCanonicalOrder, type Evidence, evidenceCodec } from '../../../src/lib/protocol/model/evidence.js'
import type { Manifest } from '../../../src/lib/protocol/model/manifest.js'
import { manifestAfter } from '../../../src/lib/protocol/model/reconfiguration.js'
import { chainBetween } from '../../../src/lib/protocol/model/reconfiguration-chain.js'
import { FAKE } from '../../protocol/core/small-cluster.js'
import { EpochsFixture } from '../../protocol/model/epochs-fixture.js'
import { ID, Liars, view } from '../../protocol/model/evidence-samples.js'

const PLAIN = { color: false, width: 100 }

function latestEpochOf(cluster: EpochsFixture) {
  const { manifest } = cluster.epochs
  const { clusterId, epoch } = manifest
  const chain = chainBetween(cluster.epochs, 0, epoch)
  return {
    manifest,
    chain,
    liars: new Liars(FAKE, { manifest, keys: cluster.keysOf(manifest) }),
    fileOf: (evidence: Evidence, reconfigurations: unknown = chain) => ({
      clusterId,
      epoch,
      reconfigurations,
      evidence: toJson(evidenceCodec(clusterId), evidence),
    }),
    judge: (file: unknown, given = cluster.genesis) => judgeEvidence(FAKE, [given], file, 'the file'),
  }
}

/** Returns the collector's copy of a proof that a node claims to be valid, or undefined if it is refused. */
async function collected(manifest: Manifest, file: unknown, verdict: EvidenceVerdict): Promise<unknown> {
  const proofs = [{ ...verdict, file: 'proof.json', since: '' }]
  const faults = new FaultCollector(
    FAKE,
    { manifest },
    {
      reports: async () => [{ name: 'signer 1', status: { suspicion: [] }, conduct: null, proofs }],
      proof: async () => file,
    },
  )
  await faults.collect()
  return faults.document('proof.json')
}

function afterThreeChanges(retentionSeconds: number): EpochsFixture {
  const cluster = new EpochsFixture(FAKE, 5, retentionSeconds)
  return cluster.take(cluster.evict(0)).renew(2).take(cluster.evict(2)).take(cluster.admit(0)).renew(1)
}

test('after two evictions and an admission, every kind of evidence names the signer by its number', () => {
  for (const cluster of [0, 60].map(afterThreeChanges)) {
    const { manifest, liars, fileOf, judge } = latestEpochOf(cluster)
    const everyone = [...cluster.genesis.signers.map(({ name }) => name), 'spare 0']
    const numbers = manifest.signers.map(({ name }) => everyone.indexOf(name))
    for (const { evidence, guilty } of liars.samples()) {
      const judged = judge(fileOf(evidence))
      assert.equal([judged.verdict.signers, judged.numbers], [guilty, numbers], judged.verdict.reason)
      const [index = -1, other] = guilty
      if (other !== undefined) continue
      assert.match(evidenceText(judged, PLAIN), `by signer ${numbers[index]}\n`)
      // The manifest of a later epoch alone does not give the numbers.
      assert.match(
        evidenceText(judge(fileOf(evidence), manifest), PLAIN),
        `by signer “${manifest.signers[index]?.name}”\n`,
      )
    }
  }
})

test('a damaged chain leaves the evidence unchecked, and the verdict names the manifest to try', () => {
  const { liars, chain, fileOf, judge } = latestEpochOf(afterThreeChanges(0))
  for (const { evidence } of liars.samples().slice(0, 1))
    for (const damaged of [[], chain.slice(1), chain.toReversed(), [null], 'text', null, {}]) {
      const judged = judge(fileOf(evidence, damaged))
      assert.match(judged.verdict.reason, /^reconfigurations.*; try the manifest of epoch 6$/)
      assert.match(evidenceText(judged, PLAIN), /^UNCHECKED: this double-vote blames nobody/)
    }
})

test('a chain that omits an eviction does not turn a correct order into evidence', () => {
  const cluster = new EpochsFixture(FAKE, 7, 60)
  const { manifest, liars, fileOf, judge } = latestEpochOf(cluster.take(cluster.evict(6)))
  const batch = liars.batch(0, ['k'])
  for (let m = manifest.quorum; m <= manifest.n; m++)
    for (let named = 1; named <= m; named++) {
      const votes = liars.votes(
        batch.id,
        Array.from({ length: m }, (_, signer) => [signer, view(signer < named ? [ID] : [])]),
      )
      const value = {
        base: new Map(),
        predecessors: named > manifest.inclusion ? [ID] : [],
        tallies: { m, inc: new Map([[ID, named]]) },
      }
      const file = fileOf(
        { type: 'false-order', batch, order: liars.order(batch, 0, value, { type: 'votes', votes }) },
        [],
      )
      assert.match(judge(file, manifest).verdict.reason, 'nothing in it is false')
      assert.equal(judge(file).verdict.signers, [], `${named} of ${m} votes`)
    }
})

test('an export gets the true chain, although the holder of the proof gives a false one', async () => {
  const cluster = afterThreeChanges(60)
  const { manifest, liars, chain, fileOf, judge } = latestEpochOf(cluster)
  const [sample] = liars.samples()
  assert.ok(sample)
  const { verdict } = judge(fileOf(sample.evidence))
  const proofs = [{ ...verdict, file: 'proof.json', since: '' }]
  const faults = new FaultCollector(
    FAKE,
    { manifest, earlier: [cluster.genesis] },
    {
      reports: async () =>
        ['signer 0', 'signer 1'].map((name) => ({ name, status: { suspicion: [] }, conduct: null, proofs })),
      proof: async () => fileOf(sample.evidence, []),
      chain: async (name) => (name === 'signer 0' ? [] : chain),
    },
  )
  await faults.collect()
  assert.not.ok(judge(faults.document('proof.json')).verdict.valid)
  assert.equal(judge(await faults.exportable('proof.json')).verdict, { ...verdict, valid: true })
})

test('without retention, evidence of an automatic epoch needs only the saved manifest', async () => {
  const cluster = new EpochsFixture(FAKE, 5).renew(2)
  const { liars, fileOf } = latestEpochOf(cluster)
  for (const { evidence, guilty } of liars.samples()) {
    const file = fileOf(evidence, [])
    const { verdict } = judgeWithFolder(FAKE, [cluster.genesis], file, 'the file')
    assert.equal(verdict.signers, guilty, verdict.reason)
    assert.ok(await collected(cluster.genesis, file, verdict))
  }
})

test('if the folder has missed reconfigurations, the chain in the file proves the evidence', () => {
  for (const cluster of [0, 60].map(afterThreeChanges)) {
    const { liars, fileOf } = latestEpochOf(cluster)
    for (const { evidence, guilty } of liars.samples())
      assert.equal(judgeWithFolder(FAKE, [cluster.genesis], fileOf(evidence), 'the file').verdict.signers, guilty)
  }
})

for (const retentionSeconds of [0, 60])
  test(`a folder that has missed an eviction frames nobody (retention: ${retentionSeconds} s)`, async () => {
    const cluster = new EpochsFixture(FAKE, 8, retentionSeconds)
    const { genesis } = cluster
    const { manifest, liars, fileOf, judge } = latestEpochOf(cluster.take(cluster.evict(7)))
    const [batch, m] = [liars.batch(0, ['k']), manifest.quorum]
    const votes = liars.votes(
      batch.id,
      Array.from({ length: m }, (_, signer) => [signer, view()]),
    )
    const value = { base: new Map(), predecessors: [], tallies: { m, inc: new Map() } }
    const file = fileOf(
      { type: 'false-order', batch, order: liars.order(batch, 0, value, { type: 'votes', votes }) },
      [],
    )
    assert.match(judge(file, manifest).verdict.reason, 'nothing in it is false')
    const framed = judge(file, manifestAfter(genesis, { type: 'renew', time: 0 })).verdict
    assert.ok(framed.valid)
    assert.equal(judgeWithFolder(FAKE, [genesis], file, 'the file').verdict.signers, [])
    assert.is(await collected(genesis, file, framed), undefined)
  })

for (const retentionSeconds of [0, 60])
  test(`an order with too few votes needs a manifest that is given or confirmed (retention: ${retentionSeconds} s)`, async () => {
    const cluster = new EpochsFixture(FAKE, 5, retentionSeconds).renew(2)
    const { manifest, liars, chain, fileOf, judge } = latestEpochOf(cluster)
    const batch = liars.batch(0, ['k'])
    const votes = liars.votes(
      batch.id,
      [0, 1].map((signer) => [signer, view()]),
    )
    const value = { base: new Map(), predecessors: [], tallies: { m: 2, inc: new Map() } }
    const file = fileOf({ type: 'false-order', batch, order: liars.order(batch, 0, value, { type: 'votes', votes }) })
    const { verdict } = judge(file, manifest)
    assert.equal(verdict.signers, [0])
    const offline = judgeWithFolder(FAKE, [cluster.genesis], file, 'the file').verdict
    assert.equal([offline.valid, offline.isUnchecked, offline.signers], [false, true, []])
    const proofs = [{ ...verdict, file: 'proof.json', since: '' }]
    const textIf = async (...chains: unknown[]) => {
      const status = { suspicion: [], epoch: manifest.epoch }
      const faults = await new FaultCollector(
        FAKE,
        { manifest: cluster.genesis },
        {
          reports: async () => [0, 1, 2, 3, 4].map((i) => ({ name: `signer ${i}`, status, conduct: null, proofs })),
          proof: async () => file,
          chain: async (name) => chains[Number(name.at(-1))],
        },
      ).collect()
      return faultsText(faults, { color: false, width: 300 })
    }
    assert.is(manifest.syncByzantineBound, 2)
    assert.match(await textIf(chain, chain, chain), /^✗ Signer 0 is provably faulty/)
    assert.match(
      await textIf(chain, chain, ['another']),
      /^No evidence.*Unchecked: evidence that signers 0–4 listed.*blames nobody.*epoch 2.*Suspected: nobody/s,
    )
  })

test('an order with more votes than there are signers is not tried in every signer set', () => {
  const { manifest, liars, fileOf, judge } = latestEpochOf(new EpochsFixture(FAKE, 5).renew(1))
  const batch = liars.batch(0, ['k'])
  const { signature } = liars.votes(batch.id, [[0, view()]])
  const entryOf = (bits: number) => ({ view: view(), signers: new Uint8Array(512).fill(bits) })
  for (const entries of [[entryOf(255)], Array.from({ length: 6 }, () => entryOf(0))]) {
    const value = { base: new Map(), predecessors: [], tallies: { m: 1, inc: new Map() } }
    const order = liars.order(batch, 0, value, { type: 'votes', votes: { entries, signature } })
    const file = fileOf({ type: 'false-order', batch, order })
    assert.ok(judge(file).verdict.isUnchecked)
    assert.equal(judge(file, manifest).verdict.signers, [0])
  }
})

for (const decoy of ['against an evicted signer', 'from an epoch that never began'])
  test(`a proof ${decoy} does not take the place of the true one`, async () => {
    const cluster = new EpochsFixture(FAKE, 7)
    const { genesis } = cluster
    const { manifest, chain, judge } = latestEpochOf(cluster.take(cluster.evict(0)))
    const doubleVoteIn = (own: Manifest) => {
      const liars = new Liars(FAKE, { manifest: own, keys: cluster.keysOf(own) })
      const [one, other] = [liars.votes(ID, [[0, view()]]), liars.votes(ID, [[0, view([ID])]])]
      const [first, second] = areInCanonicalOrder(one, other) ? [one, other] : [other, one]
      const evidence = toJson(evidenceCodec(own.clusterId), { type: 'double-vote', batchId: ID, first, second })
      return { epoch: own.epoch, evidence }
    }
    const other = decoy.startsWith('against') ? genesis : manifestAfter(manifest, { type: 'renew', time: 0 })
    const proofs = [{ kind: 'double-vote', signers: [0], batchIds: [ID], file: 'proof.json', since: '' } as const]
    const status = { suspicion: [], epoch: manifest.epoch }
    const numbers = new Map(genesis.signers.map(({ publicKey }, number) => [toHex(publicKey), number]))
    const collector = new FaultCollector(
      FAKE,
      { manifest, earlier: [genesis], numbers },
      {
        reports: async () => [1, 2, 3, 4, 5, 6].map((i) => ({ name: `signer ${i}`, status, conduct: null, proofs })),
        // Signer 1, which has the index 0 now, is the culprit, and is asked first.
        proof: async (name) => doubleVoteIn(name === 'signer 1' ? other : manifest),
        chain: async () => chain,
      },
    )
    const proof = (await collector.collect()).evidence.find(({ signers }) => signers.includes(1))
    assert.ok(proof, 'the culprit is named')
    assert.ok(judge(await collector.exportable(proof.file)).verdict.valid, 'the export verifies')
  })

test.run()
