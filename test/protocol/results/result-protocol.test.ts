/** Tests how nodes request, give and compare shares, also with each rule removed. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { bitmapOf, setBitsOf } from '../../../src/lib/base/bitmap.js'
import { fake } from '../../../src/lib/base/bls/fake-signatures.js'
import { LOCAL_TIMING } from '../../../src/lib/protocol/model/manifest.js'
import { MAX_SUBJECTS, type ResultMessageOf, type Subject } from '../../../src/lib/protocol/model/result-messages.js'
import { resultsDigest, validateProof } from '../../../src/lib/protocol/results/proof.js'
import { ResultCertificate } from '../../../src/lib/protocol/results/result-certificate.js'
import { RESULT_LIMITS } from '../../../src/lib/protocol/results/result-context.js'
import { ALL_RESULT_RULES, type ResultRules } from '../../../src/lib/protocol/results/result-rules.js'
import { certifiedTree, writesSubtree } from '../../../src/lib/protocol/results/subjects.js'
import { batchWith, HOP_MS, idOf, PEER, pagedBatchWith, ResultCluster } from './result-cluster.js'

const { hopTimeoutMs, recoveryTimeoutMs } = LOCAL_TIMING
const RETRY_MS = hopTimeoutMs / 4
const ROUND_TRIP_MS = 2 * HOP_MS

type Call = ReturnType<ResultCluster['certify']>

function isProved(cluster: ResultCluster, { outcome }: Call, subject: Subject): boolean {
  const facts = outcome instanceof ResultCertificate && outcome.factsOf(subject)
  return !!facts && validateProof(fake, cluster.signers.manifest, outcome.prove(facts), facts) === undefined
}

function signersIn({ outcome }: Call): number[] {
  return outcome instanceof ResultCertificate ? setBitsOf(outcome.content.signers) : []
}

function divergedIn(cluster: ResultCluster): number[] {
  return [...cluster.signers.keys.keys()].filter((signer) => cluster.node(signer).protocol.divergence)
}

/** Returns an announcement of wrong results that `signed` have signed, and that names `claimed`. */
function falseAnnouncement(cluster: ResultCluster, signed: number[], claimed = signed) {
  const { manifest, keys } = cluster.signers
  const { subject, subtree } = batchWith('a', ['forged'])
  const content = { epoch: 0, subjects: [subject], summaries: [{ size: subtree.size, digest: subtree.digest }] }
  const digest = resultsDigest(manifest, 0, certifiedTree(content.subjects, content.summaries).hash)
  const signature = fake.aggregate(signed.map((signer) => fake.sign(keys[signer]?.bls as Uint8Array, digest)))
  return {
    type: 'result-certificate',
    ...content,
    signers: bitmapOf(cluster.n, claimed),
    signature,
  } as ResultMessageOf<'result-certificate'>
}

test('a signer asks just enough signers, and verifies one signature', () => {
  const cluster = new ResultCluster(7)
  const subject = cluster.execute(batchWith('a'))
  const call = cluster.certify(5, subject)
  cluster.run(60_000)
  assert.ok(isProved(cluster, call, subject))
  assert.equal([call.tookMs, signersIn(call), cluster.node(5).verifications], [ROUND_TRIP_MS, [0, 1, 5, 6], 1])
  assert.equal([cluster.sent.length, cluster.timeline.nextAt], [6, Number.POSITIVE_INFINITY])
})

test('a peer and the only signer of a cluster get certificates', () => {
  for (const n of [1, 4])
    for (const requester of [0, PEER]) {
      const cluster = new ResultCluster(n)
      const subject = cluster.execute(batchWith('a'))
      const call = cluster.certify(requester, subject)
      cluster.run(ROUND_TRIP_MS)
      assert.ok(isProved(cluster, call, subject), `${requester} of ${n}`)
    }
})

test('a request may precede execution, and a slow subject holds up no other', () => {
  const cluster = new ResultCluster(4)
  const slow = batchWith('slow')
  const early = cluster.certify(0, slow.subject)
  const other = cluster.certify(0, cluster.execute(batchWith('a')))
  cluster.run(10)
  assert.equal([early.outcome, other.tookMs], [undefined, ROUND_TRIP_MS])
  cluster.execute(slow)
  cluster.run(HOP_MS)
  assert.ok(isProved(cluster, early, slow.subject))
})

test('calls that arrive during a request share the next ones', () => {
  const cluster = new ResultCluster(4)
  const subjects = Array.from({ length: MAX_SUBJECTS + 2 }, (_, i) => cluster.execute(batchWith(`${i}`, [i])))
  const calls = subjects.map((subject) => cluster.certify(0, subject))
  cluster.run(100)
  assert.ok(calls.every((call, i) => isProved(cluster, call, subjects[i] as Subject)))
  assert.is(cluster.node(1).signatures, 3)
})

test('a subject that too few signers retain does not spoil those that were combined with it', () => {
  const cluster = new ResultCluster(4)
  const [first, old, fresh] = ['first', 'old', 'fresh'].map((name) => cluster.execute(batchWith(name))) as [
    Subject,
    Subject,
    Subject,
  ]
  cluster.execute({ subject: old, subtree: 'never' }, [1, 2])
  const calls = [first, old, fresh].map((subject) => cluster.certify(0, subject))
  cluster.run(20)
  assert.is(calls[1]?.outcome, 'not-retained')
  assert.ok(isProved(cluster, calls[2] as Call, fresh))
  assert.is(cluster.certify(1, old).outcome, 'not-retained')
})

test('a silent signer delays one request, and is asked again once others fail', () => {
  const cluster = new ResultCluster(4)
  const subject = cluster.execute(batchWith('a'))
  const certifyWithout = (silent: number) => {
    cluster.intercept = ({ from, message }) => (from === silent ? undefined : message)
    const call = cluster.certify(0, subject)
    cluster.run(hopTimeoutMs)
    return [call.tookMs, signersIn(call)]
  }
  assert.equal(certifyWithout(1), [RETRY_MS + ROUND_TRIP_MS, [0, 2, 3]])
  assert.equal(certifyWithout(1), [ROUND_TRIP_MS, [0, 2, 3]])
  assert.equal(certifyWithout(2), [RETRY_MS + ROUND_TRIP_MS, [0, 1, 3]])
})

test('a call fails at once with too few connected signers, and at its deadline with silent ones', () => {
  const cluster = new ResultCluster(4)
  const subject = cluster.execute(batchWith('a'))
  cluster.run(hopTimeoutMs)
  cluster.disconnected.add(1).add(2)
  assert.equal([cluster.certify(0, subject).outcome, cluster.sent], ['too-few-signers', []])
  cluster.disconnected.clear()
  cluster.intercept = () => undefined
  const calls = Array.from({ length: 30 }, (_, i) => cluster.certify(0, i % 2 ? subject : batchWith(`${i}`).subject))
  cluster.run(2 * recoveryTimeoutMs)
  for (const call of calls) assert.equal(call, { outcome: 'too-few-signers', tookMs: recoveryTimeoutMs })
  assert.is(cluster.timeline.nextAt, Number.POSITIVE_INFINITY)
})

test('closing ends every call once, and nothing is sent afterwards', () => {
  const cluster = new ResultCluster(4)
  const subject = cluster.execute(batchWith('a'))
  const { protocol } = cluster.node(0)
  const calls = [cluster.certify(0, subject), cluster.certify(0, subject)]
  protocol.audit([subject])
  protocol.close()
  calls.push(cluster.certify(0, subject))
  cluster.sent.length = 0
  cluster.certify(3, subject)
  cluster.run(60_000)
  assert.ok(calls.every(({ outcome }) => outcome === 'closed'))
  assert.not.ok(cluster.sent.some(({ from }) => from === 0))
})

test('a signer declines another epoch, and gives no share while it verifies its log', () => {
  const cluster = new ResultCluster(4)
  const subject = cluster.execute(batchWith('a'))
  cluster.send(0, 3, { type: 'result-request', epoch: 1, subjects: [subject] })
  for (const signer of [0, 1]) cluster.node(signer).isLogVerified = false
  const call = cluster.certify(0, subject)
  cluster.run(10)
  assert.equal(
    [0, 1, 2, 3].map((signer) => cluster.node(signer).signatures),
    [0, 0, 1, 1],
  )
  cluster.node(1).isLogVerified = true
  cluster.run(RETRY_MS)
  assert.equal(signersIn(call), [1, 2, 3])
})

test('a flood of requests gets a bounded number of signatures, and delays no other signer', () => {
  const cluster = new ResultCluster(4)
  const subjects = Array.from({ length: 40 }, (_, i) => cluster.execute(batchWith(`${i}`, [])))
  const flood = (from: (i: number) => number | string) => {
    for (const [i, subject] of subjects.entries())
      cluster.send(from(i), 1, { type: 'result-request', epoch: 0, subjects: [subject] })
    cluster.run(10)
  }
  for (let round = 0; round < 50; round++) flood((i) => `peer ${round}/${i}`)
  const forPeers = cluster.node(1).signatures
  assert.ok(forPeers > 0 && forPeers <= 1 + (200 + 500) * RESULT_LIMITS.timeForPeers, `${forPeers} signatures`)
  for (let round = 0; round < 20; round++) flood(() => 3)
  const call = cluster.certify(0, subjects[0] as Subject)
  flood(() => 3)
  assert.equal(signersIn(call), [0, 1, 2])
})

test('a signer keeps few requests for subjects that do not exist, and declines them in the end', () => {
  const cluster = new ResultCluster(4)
  for (let i = 0; i < 100; i++)
    cluster.send(3, 1, { type: 'result-request', epoch: 0, subjects: [batchWith(`${i}`).subject] })
  cluster.run(HOP_MS)
  assert.is(cluster.receiversOf('result-share').length, 100 - RESULT_LIMITS.jobsPerSender)
  cluster.run(recoveryTimeoutMs + 1)
  assert.equal([cluster.receiversOf('result-share').length, cluster.node(1).signatures], [100, 0])
})

test('RESULT-21: a large cluster audits a first batch after a second, and further ones every five seconds', () => {
  const cluster = new ResultCluster(17)
  const audits = () => cluster.receiversOf('result-request').filter((signer) => signer === 1).length
  const counts = Array.from({ length: 12 }, (_, second) => {
    cluster.node(0).protocol.audit([cluster.execute(batchWith(`batch ${second}`))])
    cluster.run(1010)
    return audits()
  })
  assert.equal(counts, [1, 1, 1, 1, 1, 2, 2, 2, 2, 2, 3, 3])
})

test('an announcement goes to the signers that did not sign, and equal results cost no pairing', () => {
  const cluster = new ResultCluster(5)
  for (const name of ['a', 'b']) cluster.node(0).protocol.audit([cluster.execute(batchWith(name))])
  cluster.run(60_000)
  assert.equal(
    [cluster.receiversOf('result-request'), cluster.receiversOf('result-certificate')],
    [
      [1, 2],
      [3, 4],
    ],
  )
  assert.equal([cluster.node(3).verifications, divergedIn(cluster)], [0, []])
})

for (const wrong of [0, 1, 3])
  test(`signer ${wrong} finds its first wrong receipt when signer 0 announces, and stops serving`, () => {
    const cluster = new ResultCluster(4)
    const [good, bad] = [cluster.execute(batchWith('good')), cluster.execute(batchWith('bad', [1, 2, 3, 4]))]
    cluster.execute(batchWith('bad', [1, 2, 'x', 'y']), [wrong])
    // The first signer that is asked for the leaves lies about them.
    const liar = wrong === 0 ? 1 : 0
    cluster.intercept = ({ from, message }) =>
      message.type === 'leaves' && from === liar ? { ...message, leaves: message.leaves.with(1, idOf('lie')) } : message
    cluster.node(0).protocol.audit([good, bad])
    cluster.run(60_000)
    assert.equal(divergedIn(cluster), [wrong])
    const { subject, txId } = cluster.node(wrong).protocol.divergence ?? {}
    assert.equal([subject, txId], [bad, idOf('bad/2')])
    assert.is(cluster.certify(wrong, good).outcome, 'diverged')
    const call = cluster.certify(PEER, good)
    cluster.run(10)
    assert.equal(
      signersIn(call),
      [0, 1, 2, 3].filter((signer) => signer !== wrong),
    )
  })

for (const wrong of [0, 1, 4])
  test(`signer ${wrong} diverges on a page at once, and finds the transaction although a signer lies`, () => {
    const cluster = new ResultCluster(5)
    const results = Array.from({ length: 70 }, (_, i) => i)
    for (const form of [batchWith, pagedBatchWith]) {
      cluster.execute(form('a', results))
      cluster.execute(form('a', results.with(40, -1).with(69, -1)), [wrong])
    }
    const forged = batchWith('a', results.with(1, -1)).subtree
    cluster.execute({ subject: batchWith('a').subject, subtree: forged }, [2])
    let isSilent = true
    cluster.intercept = ({ message }) =>
      isSilent && message.type === 'result-request' && message.subjects[0]?.type === 'receipts' ? undefined : message
    cluster.node(0).protocol.audit([pagedBatchWith('a').subject])
    cluster.run(RESULT_LIMITS.auditIntervalMs + 20)
    assert.equal([divergedIn(cluster), cluster.node(wrong).protocol.divergence?.txId], [[wrong], undefined])
    isSilent = false
    cluster.run(60_000)
    assert.equal([divergedIn(cluster), cluster.node(wrong).protocol.divergence?.txId], [[wrong], idOf('a/40')])
  })

test('a signer that executes later than the announcement finds the first key with a wrong value', () => {
  const cluster = new ResultCluster(4)
  const subject: Subject = { type: 'values', batchId: idOf('a') }
  const writes = (...keys: string[]) => writesSubtree(keys.map((key) => ({ key, valueHash: idOf(key) })))
  cluster.execute({ subject, subtree: writes('a', 'b', 'c') }, [0, 1, 2])
  cluster.node(0).protocol.audit([subject])
  cluster.run(RESULT_LIMITS.auditIntervalMs + 100)
  cluster.execute({ subject, subtree: writes('a', 'c', 'd') }, [3])
  cluster.run(10)
  assert.is(cluster.node(3).protocol.divergence?.key, 'b')
})

test('a valid certificate with its subjects exchanged makes nobody diverge', () => {
  const cluster = new ResultCluster(4)
  cluster.intercept = ({ message }) =>
    message.type === 'result-certificate' ? { ...message, subjects: message.subjects.toReversed() } : message
  cluster.node(0).protocol.audit(['a', 'b'].map((name) => cluster.execute(batchWith(name))))
  cluster.run(60_000)
  assert.equal([cluster.node(3).verifications, divergedIn(cluster)], [1, []])
})

function isFooledBy(rules: Partial<ResultRules>, signed: number[], claimed = signed): boolean {
  const cluster = new ResultCluster(5, rules)
  cluster.execute(batchWith('a'))
  cluster.send(4, 0, falseAnnouncement(cluster, signed, claimed))
  cluster.run(10)
  return divergedIn(cluster).length > 0
}

/** For each rule, an attack that returns whether it succeeded. */
const ATTACKS: Record<keyof ResultRules, (cluster: ResultCluster, rules: Partial<ResultRules>) => boolean> = {
  announcedSignersCounted: (_, rules) => isFooledBy(rules, [3, 4]),
  announcementsVerified: (_, rules) => isFooledBy(rules, [3, 4], [2, 3, 4]),
  // Signer 4 has restarted with results that it is about to roll back.
  resultsAwaitVerifiedLog(cluster) {
    cluster.node(0).protocol.audit([cluster.execute(batchWith('a'))])
    cluster.execute(batchWith('a', ['replaced']), [4])
    cluster.node(4).isLogVerified = false
    cluster.run(60_000)
    return divergedIn(cluster).length > 0
  },
  // Signers 1 and 2 send the right summaries, one with a wrong and one with a malformed signature.
  resultSharesVerified(cluster) {
    const signatures = [undefined, falseAnnouncement(cluster, [1]).signature, new Uint8Array(96)]
    cluster.intercept = ({ from, message }) =>
      message.type === 'result-share'
        ? { ...message, signature: signatures[Number(from)] ?? message.signature }
        : message
    const subject = cluster.execute(batchWith('a'))
    return [0, 4].some((requester) => {
      const call = cluster.certify(requester, subject)
      cluster.run(10)
      return !isProved(cluster, call, subject)
    })
  },
  // Signer 1 withholds its share, and signer 2 signs false results.
  asksAllForShares(cluster) {
    cluster.intercept = ({ from, message }) => (from === 1 ? undefined : message)
    const subject = cluster.execute(batchWith('a'))
    cluster.execute(batchWith('a', ['forged']), [2])
    const call = cluster.certify(0, subject)
    cluster.run(60_000)
    return !isProved(cluster, call, subject)
  },
}

for (const rule of Object.keys(ALL_RESULT_RULES) as (keyof ResultRules)[])
  test(`an attack succeeds only without the rule ${rule}`, () => {
    const succeeds = (rules: Partial<ResultRules>) => ATTACKS[rule](new ResultCluster(5, rules), rules)
    assert.equal([succeeds({}), succeeds({ [rule]: false })], [false, true])
  })

test('RESULT-13: a slow signer gets few copies of a request, and one that reconnects gets it at the next try', () => {
  const cluster = new ResultCluster(4)
  const tryMs = cluster.signers.manifest.timing.hopTimeoutMs / 4
  const requestsTo = (signer: number) => cluster.receiversOf('result-request').filter((to) => to === signer).length
  cluster.intercept = () => undefined
  cluster.certify(0, cluster.execute(batchWith('a')))
  cluster.run(8.5 * tryMs)
  cluster.disconnected.add(2)
  cluster.run(tryMs)
  cluster.disconnected.clear()
  const before = requestsTo(2)
  cluster.run(tryMs)
  assert.is(requestsTo(2), before + 1)
  cluster.run(5 * tryMs)
  assert.is(requestsTo(1), 5)
})

test('RESULT-13: a signer that has declined is asked again at the next try', () => {
  const cluster = new ResultCluster(4)
  const setVerified = (isLogVerified: boolean) => {
    for (const signer of [1, 2, 3]) cluster.node(signer).isLogVerified = isLogVerified
  }
  setVerified(false)
  const subject = cluster.execute(batchWith('a'))
  const call = cluster.certify(0, subject)
  cluster.run(recoveryTimeoutMs - 2.5 * RETRY_MS)
  setVerified(true)
  cluster.run(recoveryTimeoutMs)
  assert.ok(isProved(cluster, call, subject))
})

test.run()
