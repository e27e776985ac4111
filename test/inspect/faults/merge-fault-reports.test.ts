/**
 * Merges the fault reports of all nodes. Proofs are verified locally and never taken on trust, and
 * suspicions are marked as such.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex } from '../../../src/lib/base/bytes.js'
import { toJson } from '../../../src/lib/base/codec.js'
import { FaultCollector } from '../../../src/lib/inspect/faults/fault-collector.js'
import type { Claim, EvidenceContext, Report } from '../../../src/lib/inspect/faults/fault-sources.js'
import { faultsText } from '../../../src/lib/inspect/faults/format-fault-report.js'
import { evidenceCodec, verifyEvidence } from '../../../src/lib/protocol/model/evidence.js'
import { loadCrypto } from '../../../src/lib/system/crypto/load-crypto.js'
import { Liars } from '../../protocol/model/evidence-samples.js'

const liars = new Liars(loadCrypto())
const { manifest, crypto } = liars
const codec = evidenceCodec(manifest.clusterId)
const samples = liars.samples().map(({ evidence, guilty }, i) => ({
  file: `${evidence.type}-${i}.json`,
  guilty,
  evidence,
  document: { schema: 1, clusterId: manifest.clusterId, evidence: toJson(codec, evidence) } as unknown,
}))
const [first] = samples
if (!first) throw new Error('no samples')

/** The claim that an honest node makes about a sample proof. */
function claim({ file, evidence, guilty }: (typeof samples)[number], since = LATE): Claim {
  const judgement = verifyEvidence(crypto, manifest, evidence)
  return {
    kind: evidence.type,
    signers: guilty,
    batchIds: judgement.type === 'guilty' ? judgement.batchIds : [],
    file,
    since,
  }
}

const EARLY = '2026-01-01T00:00:00.000Z'
const LATE = '2026-02-01T00:00:00.000Z'
const seen = (signer: number, reason: string, count = 1, last = LATE) => ({
  signer,
  kind: reason.startsWith('late') ? ('late' as const) : ('invalid' as const),
  reason,
  count,
  since: EARLY,
  last,
  ageMs: Date.now() - Date.parse(last),
  batchIds: ['ab'.repeat(32)],
})

function report(index: number, more: Partial<Report> = {}): Report {
  return {
    name: `signer ${index}`,
    status: { suspicion: [] },
    conduct: { decisions: 0, signers: [] },
    proofs: [],
    ...more,
  }
}

function live(
  reports: Report[],
  proof: (name: string, file: string) => unknown = () => undefined,
  judged: EvidenceContext = { manifest },
) {
  const asked: string[] = []
  const faults = new FaultCollector(crypto, judged, {
    now: () => 0,
    reports: async () => reports,
    proof: async (name, file) => {
      asked.push(`${name} ${file}`)
      return proof(name, file)
    },
  })
  return { faults, asked }
}

const given = (file: string) => samples.find((sample) => sample.file === file)?.document

test('the advice calls the voters too few only if they are, however many of them are faulty', async () => {
  const adviceWith = async (absent: number) => {
    const reports = manifest.signers.map((_, index) => {
      const status = { suspicion: [], backstop: {}, health: index < absent ? 'follows' : 'ready' }
      return report(index, { status, proofs: samples.map((sample) => claim(sample)) })
    })
    return (await live(reports, (_, file) => given(file)).faults.collect()).advice
  }
  const tolerated = manifest.n - manifest.quorum
  assert.ok(new Set(samples.flatMap(({ guilty }) => guilty)).size > tolerated)
  assert.match(await adviceWith(0), /^Replace signers .* musig cluster replace \d+[-,][-,\d]+\)/)
  assert.match(await adviceWith(tolerated + 1), /^Too few signers vote/)
})

test('for every kind of proof, the proof determines the faulty signer, and one copy is fetched once however many nodes hold it', async () => {
  const proofs = samples.map((sample) => claim(sample))
  const { faults, asked } = live(
    [report(0, { proofs }), report(1, { proofs: samples.map((sample) => claim(sample, EARLY)) })],
    (_, file) => given(file),
  )
  const { evidence, suspicion } = await faults.collect()
  await faults.collect()
  assert.is(
    asked.length,
    new Set(proofs.map(({ kind, signers, batchIds }) => JSON.stringify([kind, signers, batchIds]))).size,
  )
  assert.equal(suspicion, [])
  for (const { guilty, document, file } of samples) {
    const found = evidence.find((fault) => fault.file === file)
    if (!found) continue
    assert.equal([found.signers, found.heldBy, found.since], [guilty, ['signer 0', 'signer 1'], LATE])
    assert.is(faults.document(file), document)
  }
  assert.equal(
    new Set(evidence.map(({ kind }) => kind)).size,
    new Set(samples.map(({ file }) => file.replace(/-\d+\.json$/, ''))).size,
  )
})

test('a signer that claims invalid evidence incriminates only itself, and hides no other signer’s proof', async () => {
  const spoilt = JSON.parse(JSON.stringify(first.document), (key, value) =>
    key === 'signature' && typeof value === 'string' ? `${value.slice(0, -2)}00` : value,
  )
  const proofs = [claim(first)]
  for (const wrong of [spoilt, { evidence: 7 }, 'nonsense', null]) {
    const alone = await live([report(3, { proofs }), report(0)], () => wrong).faults.collect()
    assert.equal(alone.evidence, [])
    assert.equal(
      alone.suspicion.map(({ signer, reason }) => [signer, reason]),
      [[3, 'claims evidence that does not hold']],
    )
    const { faults } = live([report(3, { proofs }), report(0, { proofs })], (name) =>
      name === 'signer 3' ? wrong : first.document,
    )
    const both = await faults.collect()
    assert.equal(
      both.evidence.map(({ signers }) => signers),
      [first.guilty],
    )
    assert.equal(
      both.suspicion.map(({ signer }) => signer),
      [3],
    )
  }
  // A signer that claims a proof but does not return it proves nothing either.
  const withheld = await live([report(3, { proofs })]).faults.collect()
  assert.equal(withheld.evidence, [])
})

test('one proof is requested for each contradiction, and the others only if that proof is invalid', async () => {
  const others = ['a.json', 'b.json', 'c.json'].map((file) => ({ ...claim(first), file }))
  const reports = others.map((proof, i) => report(i, { proofs: [proof] }))
  const { faults, asked } = live(reports, () => first.document)
  const { evidence } = await faults.collect()
  assert.equal(asked, ['signer 0 a.json'])
  assert.equal(
    evidence.map(({ signers, heldBy, file }) => [signers, heldBy, file]),
    [[first.guilty, ['signer 0', 'signer 1', 'signer 2'], 'a.json']],
  )
  const spoilt = live(reports, (name) => (name === 'signer 0' ? 'nonsense' : first.document))
  assert.equal((await spoilt.faults.collect()).evidence[0]?.heldBy, ['signer 1', 'signer 2'])
  assert.equal(spoilt.asked, ['signer 0 a.json', 'signer 1 b.json', 'signer 2 c.json'])
})

test('a node cannot replace one proof with another of the same name, and the result names the keys', async () => {
  const second = samples.find(({ evidence }) => evidence.type !== first.evidence.type)
  assert.ok(second)
  const reports = [
    report(0, { proofs: [claim(first)] }),
    report(3, { proofs: [{ ...claim(second), file: first.file }] }),
  ]
  const signers = manifest.signers.map((signer, index) => ({ ...signer, name: `team-${index + 10}` }))
  const delivered = (name: string) => (name === 'signer 0' ? first : second).document
  const { faults } = live(reports, delivered, { manifest: { ...manifest, signers } })
  const data = await faults.collect()
  assert.equal(new Set(data.evidence.map(({ file }) => faults.document(file))).size, 2)
  const [guilty = 0] = first.guilty
  assert.is(data.keys?.find(({ signer }) => signer === guilty)?.name, `team-${guilty + 10}`)
  assert.match(faultsText(data, { color: false, width: 200 }), `igner ${guilty} is team-${guilty + 10}, key `)
})

test('a node cannot give its proof a name that hides it in an export, or that makes the export fail', async () => {
  for (const file of ['manifest.json', 'manifest-1.json', 'proof.txt', '..', `${'a'.repeat(300)}.json`]) {
    const { faults } = live([report(3, { proofs: [{ ...claim(first), file }] })], () => first.document)
    assert.is((await faults.collect()).evidence[0]?.file, 'double-vote.json')
  }
})

test('the text counts the further proofs against a faulty signer that were not delivered', async () => {
  const proofs = [claim(first), { ...claim(first), batchIds: [], file: 'lost.json' }]
  const data = await live([report(0, { proofs })], (_, file) => given(file)).faults.collect()
  assert.match(faultsText(data, { color: false, width: 200 }), 'not delivered in time: 1 more proof.')
})

test('a signer that attributes a proof to the wrong signer incriminates only itself', async () => {
  const [honest = 0] = [0, 1, 2, 3].filter((signer) => !first.guilty.includes(signer))
  const { faults } = live([report(3, { proofs: [{ ...claim(first), signers: [honest] }] })], () => first.document)
  const { evidence, suspicion } = await faults.collect()
  assert.equal(
    [evidence.length, suspicion.map(({ signer, reason }) => [signer, reason])],
    [0, [[3, 'claims evidence that does not hold']]],
  )
})

test('a signer keeps its number when others are evicted, in the evidence and suspicions of every epoch', async () => {
  const [guilty = 0] = first.guilty
  // Every signer's index shifts by one, because an earlier signer was evicted.
  const numbers = new Map(manifest.signers.map(({ publicKey }, index) => [toHex(publicKey), index + 1]))
  const reports = [report(0, { proofs: [claim(first)], status: { suspicion: [seen(guilty, 'late in 1b')] } })]
  const { faults } = live(reports, () => first.document, { manifest, numbers })
  const { evidence, suspicion } = await faults.collect()
  assert.equal([evidence[0]?.signers, suspicion[0]?.signer], [first.guilty.map((signer) => signer + 1), guilty + 1])
})

test('an evicted signer reports with the signer numbers of its last epoch', async () => {
  const numbers = new Map(manifest.signers.map(({ publicKey }, index) => [toHex(publicKey), index]))
  const present = { ...manifest, epoch: 1, signers: manifest.signers.slice(1) }
  const seenBy = (epoch: number) => report(epoch, { status: { epoch, suspicion: [seen(2 - epoch, 'late in 1b')] } })
  const { suspicion } = await live([seenBy(0), seenBy(1)], undefined, {
    manifest: present,
    earlier: [manifest],
    numbers,
  }).faults.collect()
  assert.equal(
    suspicion.map(({ signer, observers }) => [signer, observers]),
    [[2, ['signer 0', 'signer 1']]],
  )
})

test('suspicions are summed with the names of their reporters, and prove nothing if all reporters could be Byzantine', async () => {
  assert.is(manifest.syncByzantineBound, 2)
  const { faults } = live([
    report(0, { status: { suspicion: [seen(2, 'late in 1b', 3)] } }),
    report(1, { status: { suspicion: [seen(2, 'late in 1b', 4), seen(0, 'invalid vote share')] } }),
    { ...report(3), name: 'peer 0', status: { suspicion: [seen(2, 'late in 1b')] } },
  ])
  const { suspicion } = await faults.collect()
  const late = suspicion.find(({ reason }) => reason === 'late in 1b')
  assert.equal(
    [late?.signer, late?.count, late?.observers, late?.isShared],
    [2, 8, ['signer 0', 'signer 1', 'peer 0'], true],
  )
  assert.match(late?.advice ?? '', /overloaded/)
  const share = suspicion.find(({ reason }) => reason === 'invalid vote share')
  assert.equal([share?.observers, share?.isShared], [['signer 1'], false])
})

test('signers that do not respond or are in no recent certificate are reported, and a signer that missed only some is not', async () => {
  const counts = [0, 1, 2, 3].map((signer) => ({ signer, missingInARow: signer === 2 ? 40 : signer === 1 ? 3 : 0 }))
  const { faults } = live([
    report(0, { conduct: { decisions: 100, signers: counts } }),
    report(3, { status: null, conduct: null }),
  ])
  const { suspicion, silent } = await faults.collect()
  assert.equal(silent, ['signer 3'])
  assert.equal(
    suspicion.map(({ signer, reason }) => [signer, reason]),
    [
      [2, 'in none of the last 32 certificates'],
      [3, 'does not answer'],
    ],
  )
})

test('since excludes everything that was last seen before that time', async () => {
  const proofs = [claim(first, EARLY)]
  const { faults } = live(
    [report(0, { proofs, status: { suspicion: [seen(2, 'late in 1b', 1, EARLY), seen(1, 'late in 3a')] } })],
    () => first.document,
  )
  const { evidence, suspicion } = await faults.collect(Date.parse('2026-01-15'))
  assert.equal([evidence.length, suspicion.map(({ signer }) => signer)], [0, [1]])
  assert.is((await faults.collect(0)).evidence.length, 1)
})

test('the text separates proofs from suspicions, and its details say what to do', async () => {
  const proofs = samples.map((sample) => claim(sample))
  const { faults } = live(
    [{ ...report(0, { proofs, status: { suspicion: [{ ...seen(2, 'bad \u001b[31m'), ageMs: 0 }] } }), name: 'peer 0' }],
    (_, file) => given(file),
  )
  const text = faultsText(await faults.collect(), { color: false, width: 80 }, { details: true })
  assert.match(text, /^✗ Signers .* are provably faulty\.\nFaults · 1 of 1 node responded/)
  assert.match(
    text,
    /Proved: \d+ proofs?, verified here[\s\S]*--export\s+DIR[\s\S]*Suspected: reported without proof[\s\S]*a false report\)\n[\s\S]*→ the signer may be broken/,
  )
  assert.match(text, /signer 2 · bad .* · once\n +20\S+Z to 20\S+Z\n/)
  assert.not.ok(text.includes('\u001b'))
  for (const line of text.split('\n')) assert.ok([...line].length <= 80, line)
  const nothing = faultsText(await live([report(0)]).faults.collect(), { color: false, width: 80 })
  assert.match(nothing, /^ +no report from signers 1–\d+, which may not know your token$/m)
  assert.match(nothing, /Proved: nothing\n\nSuspected: nobody\n$/)
})

test('without evidence the text says whether any batch was contested, whatever one node claims', async () => {
  const textOf = async (counts: readonly (number | undefined)[], since?: number): Promise<string> => {
    const reports = counts.map((contested, i) =>
      report(i, { conduct: { decisions: 21, signers: [], ...(contested !== undefined && { contested }) } }),
    )
    return faultsText(await live(reports).faults.collect(since), { color: false, width: 400 }, { since })
  }
  assert.match(await textOf([0, 0, 9, 0]), /No contested batch was seen in the latest 21 batches\./)
  assert.match(await textOf([4, 0, 4, 4]), /Contested: 4 of the latest 21 batches\./)
  assert.not.match(await textOf([undefined, undefined]), /ontested/, 'earlier releases do not report it')
  assert.match(await textOf([0], Date.parse(LATE)), /^Faults since 2026-02-01/m)
})

test('a node cannot fill the result with signers that do not exist, or with any number of reasons', async () => {
  const invented = Array.from({ length: 5000 }, (_, i) => manifest.n + i)
  const duties = {
    ...{ epoch: 0, readyForMs: 60_000, batches: 1, roots: [], held: { proposal: [], certificate: [] } },
    missing: invented.map((signer) => ({
      signer,
      duty: 'answer' as const,
      batchId: 'ab'.repeat(32),
      ageMs: 1,
      isCertain: true,
    })),
  }
  const conduct = { decisions: 32, signers: invented.map((signer) => ({ signer, missingInARow: 32 })), duties }
  const suspicion = [seen(manifest.n, 'a ghost'), ...invented.map((i) => seen(1, `reason ${i}`))]
  const found = await live([report(0, { status: { suspicion }, conduct })]).faults.collect()
  assert.equal([...new Set(found.suspicion.map(({ signer }) => signer))], [1])
  assert.ok(found.suspicion.length <= 1000)
})

test('a distant signer that is in no certificate is not suspected while it is ready and answers', async () => {
  const empty = { epoch: 0, readyForMs: 60_000, batches: 32, roots: [], held: { proposal: [], certificate: [] } }
  const unanswered = { signer: 1, duty: 'answer', batchId: 'ab'.repeat(32), ageMs: 5000, isCertain: true } as const
  const isDismissed = async ({ health = 'ready', isOwing = false, tracksOmissions = true }) => {
    const conduct = { decisions: 32, signers: [{ signer: 1, missingInARow: 32 }] }
    const { suspicion } = await live([
      ...[0, 2, 3].map((by) =>
        report(by, { conduct: { ...conduct, duties: { ...empty, missing: isOwing ? [unanswered] : [] } } }),
      ),
      report(1, {
        status: { suspicion: [], health },
        conduct: { ...conduct, ...(tracksOmissions && { duties: { ...empty, missing: [] } }) },
      }),
    ]).faults.collect()
    return suspicion.find(({ kind }) => kind === 'absent')?.isDismissed
  }
  assert.is(await isDismissed({}), true)
  for (const doubt of [{ health: 'no quorum' }, { isOwing: true }, { tracksOmissions: false }])
    assert.is(await isDismissed(doubt), false, JSON.stringify(doubt))
})

test.run()
