/** A user's proof holds no hash that follows from the values of others alone (RESULT-31). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { MAX_SUBJECTS } from '../../../src/lib/protocol/model/result-messages.js'
import { type FactTree, leavesOf } from '../../../src/lib/protocol/results/fact-tree.js'
import { leafHash, type ValueFact } from '../../../src/lib/protocol/results/facts.js'
import { ResultCertificate } from '../../../src/lib/protocol/results/result-certificate.js'
import { certifiedTree, subjectName, valueSubtree } from '../../../src/lib/protocol/results/subjects.js'
import { idOf, ResultCluster } from './result-cluster.js'

const subjectOf = (key: string) => ({ type: 'value' as const, epoch: 0, key, height: 0 })
const nodesOf = (tree?: FactTree): FactTree[] => (tree ? [tree, ...nodesOf(tree.left), ...nodesOf(tree.right)] : [])

function start(saltsAt = [0, 1, 2, 3]) {
  const cluster = new ResultCluster(4)
  const salts = new Set<string>()
  cluster.newSalts = (count) =>
    Array.from({ length: count }, () => {
      const fact: ValueFact = { ...subjectOf(`salt ${salts.size}`), valueHash: null }
      salts.add(leafHash(fact))
      for (const signer of [0, 1, 2, 3])
        cluster.node(signer).subtrees.set(subjectName(fact), saltsAt.includes(signer) ? valueSubtree(fact) : 'never')
      return fact
    })
  const certify = (audience: ResultCluster['audience'], ...keys: string[]) => {
    const subjects = keys.map(subjectOf)
    for (const subject of subjects)
      cluster.execute({ subject, subtree: valueSubtree({ ...subject, valueHash: idOf(subject.key) }) })
    cluster.audience = audience
    return cluster.certify(0, ...subjects)
  }
  const assertSalted = (outcome: unknown, key: string) => {
    assert.ok(outcome instanceof ResultCertificate, String(outcome))
    const proof = JSON.stringify(outcome.prove([subjectOf(key)]).tree)
    const { right } = certifiedTree(outcome.content.subjects, outcome.content.summaries)
    const omitted = nodesOf(right).filter(({ hash }) => proof.includes(hash))
    assert.ok(omitted.length > 1, 'the certificate has other subjects')
    for (const part of omitted)
      assert.ok(
        leavesOf(part).some((leaf) => salts.has(leaf)),
        `a hash in the proof of ${key} has no salt`,
      )
  }
  return { cluster, certify, assertSalted, salts }
}

test('a certificate that a user shares with any other callers is salted', () => {
  const { cluster, certify, assertSalted } = start()
  certify('unrestricted', 'in flight')
  const calls = Array.from({ length: 150 }, (_, i) => {
    certify('unrestricted', 'shared', `other ${i}`)
    return certify('user', `own ${i}`)
  })
  cluster.run(100)
  for (const [i, { outcome }] of calls.entries()) assertSalted(outcome, `own ${i}`)
})

test('calls need no salts only if they name the same user', () => {
  const { cluster, certify, assertSalted, salts } = start()
  for (const key of ['a', 'b', 'c']) certify('user:ann', key)
  cluster.run(100)
  assert.is(salts.size, 0)
  for (const [one, other] of [
    ['user:ann', 'user:bob'],
    ['user:ann', 'user'],
    ['user', 'user'],
  ] as const) {
    const [, call] = [certify(one, 'in flight'), certify(one, 'a'), certify(other, 'b')]
    cluster.run(100)
    assertSalted(call.outcome, 'a')
  }
})

test('one call for several users is salted', () => {
  const { cluster, certify, assertSalted } = start()
  const call = certify('users', 'a', 'b', 'c')
  cluster.run(100)
  for (const key of ['a', 'b', 'c']) assertSalted(call.outcome, key)
})

test('a user’s call that has no room for salts goes alone', () => {
  const { cluster, certify, salts } = start()
  const keys = Array.from({ length: MAX_SUBJECTS - 2 }, (_, i) => `own ${i}`)
  const calls = [certify('user', 'a'), certify('user', 'b'), certify('user', ...keys), certify('user', 'c')]
  cluster.run(100)
  const sizes = calls.map(({ outcome }) => (outcome as ResultCertificate).content.subjects.length)
  assert.equal([sizes, salts.size], [[1, 1, keys.length, 1], 0])
})

test('users get no certificate if this node or the others lack the salts', () => {
  for (const hasOwnSalts of [true, false]) {
    const { cluster, certify } = start([0])
    if (!hasOwnSalts) cluster.newSalts = () => undefined
    const call = certify('users', 'a', 'b')
    cluster.run(60_000)
    assert.is(call.outcome, 'not-retained')
  }
})

test('a link certificate serves later reads of its values, unless it would reveal other values', () => {
  const { cluster, certify } = start()
  cluster.preferred = 'link'
  const outcomeOf = (...call: Parameters<typeof certify>) => {
    const started = certify(...call)
    cluster.run(100)
    assert.instance(started.outcome, ResultCertificate)
    return started.outcome
  }
  assert.ok(outcomeOf('user:ann', 'alone') === outcomeOf('user:bob', 'alone'))
  assert.ok(outcomeOf('users', 'a', 'b') === outcomeOf('user:bob', 'b'))
  assert.ok(outcomeOf('user:ann', 'public', 'secret') !== outcomeOf('user:bob', 'public'))
  assert.ok((outcomeOf('user:bob', 'alone', 'a') as ResultCertificate).prove(['alone', 'a'].map(subjectOf)))

  const subject = subjectOf('alone')
  cluster.node(0).subtrees.set(subjectName(subject), valueSubtree({ ...subject, valueHash: idOf('damaged') }))
  const call = cluster.certify(0, subject)
  cluster.run(60_000)
  assert.is(call.outcome, 'diverged')
})

test.run()
