/** The checks before a reconfiguration: who can vote, and whether the step keeps a quorum. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex } from '../../../../src/lib/base/bytes.js'
import { makeManifest, type SignerEntry, signerEntry } from '../../../../src/lib/protocol/model/manifest.js'
import type { ReconfigurationStep } from '../../../../src/lib/protocol/model/reconfiguration.js'
import { loadCrypto } from '../../../../src/lib/system/crypto/load-crypto.js'
import type { Doubt } from '../../../../src/lib/tools/cluster/reconfiguration/find-doubtful-signers.js'
import {
  type Obstacle,
  obstaclesOf,
  type Report,
} from '../../../../src/lib/tools/cluster/reconfiguration/probe-signers.js'
import {
  checkQuorum,
  checkSnapshotConfirmation,
  mayPassSoon,
} from '../../../../src/lib/tools/cluster/reconfiguration/quorum-check.js'
import { checkAgainstSigners } from '../../../../src/lib/tools/cluster/reconfiguration/validate-address-of-new-signer.js'
import { testManifest } from '../../../manifest.js'

const crypto = loadCrypto()
const NAMES = [...'abcdef']
const entries = NAMES.map((name, i) => {
  const secret = new Uint8Array(32).fill(i + 1)
  return signerEntry(crypto, secret, secret, name)
})
function entry(name: string): SignerEntry {
  const found = entries[NAMES.indexOf(name)]
  assert.ok(found, name)
  return found
}
const key = (name: string): string => toHex(entry(name).publicKey)
const manifestOf = (names: string) => testManifest([...names].map(entry))
const evict = (name: string): ReconfigurationStep => ({ type: 'evict', publicKey: entry(name).publicKey })
const admit = (name: string): ReconfigurationStep => ({ type: 'admit', signer: entry(name) })
const replace = (old: string, name: string): ReconfigurationStep => ({
  type: 'replace',
  publicKey: entry(old).publicKey,
  signer: entry(name),
})
const renew: ReconfigurationStep = { type: 'renew', time: 0 }
const proposed = (names: string, step: ReconfigurationStep) => ({ manifest: manifestOf(names), step })
const blocked = (byName: Record<string, Obstacle>) =>
  new Map(Object.entries(byName).map(([name, obstacle]) => [key(name), obstacle]))
const eIsDown = blocked({ e: 'unresponsive' })

test('a signer that is in doubt counts as missing after a change of the signer set, and not before', () => {
  const check = (doubt: Doubt, step: ReconfigurationStep, names = 'e') =>
    checkQuorum(proposed('abcde', step), new Map(), new Map([...names].map((name) => [key(name), doubt]))).problem
  assert.match(check('withholding', evict('d')) ?? '', /stop after evicting d: .*e is suspected of withholding votes/)
  assert.match(check('withholding', replace('d', 'f')) ?? '', /would stop/)
  assert.match(check('faulty', evict('d')) ?? '', /e is provably faulty/)
  for (const step of [evict('e'), replace('e', 'f'), renew]) assert.is(check('withholding', step), undefined)
  for (const step of [evict('e'), replace('e', 'f'), admit('f')]) assert.is(check('faulty', step, 'de'), undefined)
})

test('the advice tells how a signer that has recovered leaves the doubt', () => {
  const doubts = new Map<string, Doubt>([[key('e'), 'withholding']])
  assert.match(checkQuorum(proposed('abcde', evict('d')), new Map(), doubts).advice ?? '', 'submit a transaction')
  assert.not.match(checkQuorum(proposed('abcde', evict('d')), eIsDown, doubts).advice ?? '', 'submit a transaction')
})

test('with one of five down, only steps that keep a quorum pass', () => {
  assert.is(
    checkQuorum(proposed('abcde', evict('d')), eIsDown).problem,
    'the cluster would stop after evicting d: a quorum is 4 of 4 signers, but only 3 can vote (e is not responding)',
  )
  for (const step of [evict('e'), renew]) assert.equal(checkQuorum(proposed('abcde', step), eIsDown), {})
})

test('a signer that is not started does not count, unless the cluster can grow in no other way', () => {
  const { problem = '' } = checkQuorum(proposed('abcde', admit('f')), eIsDown)
  for (const part of ['after admitting f', 'e is not responding', 'f is not started yet']) assert.match(problem, part)
  assert.equal(checkQuorum(proposed('abcd', admit('e')), blocked({})), {})
  const warning = 'all 4 signers are needed for a quorum, so nothing is committed until f runs'
  assert.equal(checkQuorum(proposed('abc', admit('f')), blocked({})), { warning })
})

test('a replacement needs a quorum without the signer that leaves and the one that joins', () => {
  assert.equal(checkQuorum(proposed('abcde', replace('e', 'f')), eIsDown), {})
  assert.equal(checkQuorum(proposed('abcde', replace('d', 'f')), blocked({})), {})
  assert.match(checkQuorum(proposed('abcde', replace('d', 'f')), eIsDown).problem ?? '', 'after replacing d with f')
  assert.match(checkQuorum(proposed('abcd', replace('d', 'f')), blocked({})).warning ?? '', 'until f runs')
})

test('a signer cannot join pruning signers that are too few to confirm its snapshot', () => {
  const problemOf = (names: string, step: ReconfigurationStep, deltaMs = 50) =>
    checkSnapshotConfirmation({ manifest: makeManifest({ ...manifestOf(names), deltaMs }), step }).problem
  assert.match(problemOf('a', admit('f')) ?? '', /^f could never vote: .* 2 other signers confirm, .* only 1$/)
  assert.ok(problemOf('ab', replace('b', 'f')))
  for (const passes of [problemOf('a', admit('f'), 0), problemOf('ab', admit('f')), problemOf('ab', evict('b'))])
    assert.is(passes, undefined)
})

test('without a quorum now, even a renewal fails, and the cause is named', () => {
  const obstacles = blocked({ a: 'no quorum', b: 'no quorum', c: 'no quorum', d: 'unresponsive' })
  assert.match(checkQuorum(proposed('abcd', renew), obstacles).problem ?? '', /now: .* \(d is not responding\)$/)
})

test('a signer that responds but does not vote is missing; waiting helps only if it is recovering', () => {
  const evicting = proposed('abcde', evict('d'))
  assert.match(checkQuorum(evicting, blocked({ e: 'follows' })).problem ?? '', 'e is not voting because records are')
  assert.not.ok(mayPassSoon(evicting, blocked({ e: 'follows' })))
  assert.ok(mayPassSoon(evicting, blocked({ e: 'compares' })))
})

/** The report of a ready signer that sees all of a to e, at these addresses, except those named. */
function report(name: string, { down = '', nonVoting = '', domain = 'test' } = {}): Report {
  const signers = [...'abcde'].map((other) => ({
    publicKey: key(other),
    address: `wss://${other}.${domain}:7000`,
    responds: !down.includes(other),
    votes: !nonVoting.includes(other),
  }))
  return { publicKey: key(name), health: 'ready', signers }
}

test('a signer’s own report counts first, and otherwise the majority of the others', () => {
  const obstacles = (...reports: Report[]) => obstaclesOf(manifestOf('abcde'), reports, [])
  assert.equal(obstacles(report('a', { down: 'e', nonVoting: 'd' })), blocked({ d: 'non-voting', e: 'unresponsive' }))
  assert.equal(obstacles(report('a'), { publicKey: key('e'), health: 'follows' }), blocked({ e: 'follows' }))
  const honest = [report('a', { down: 'e' }), report('b', { down: 'e' })]
  assert.equal(obstacles(...honest, report('c', { down: 'abd' })), eIsDown)
})

test('a joiner may take the address of the signer that it replaces, and of no other', () => {
  const check = (url: string, step: ReconfigurationStep, ...reports: Report[]) => {
    const addresses = [{ publicKey: entry('f').publicKey, url }]
    const api = { url: 'https://a.test:7443', publicKey: key('a'), withholdsVotes: false }
    return checkAgainstSigners({ manifest: manifestOf('abcde'), step, why: '', addresses }, [api], reports)
  }
  assert.is(check('wss://d.test:7000', replace('d', 'f'), report('a')), undefined)
  assert.throws(() => check('wss://d.test:7000', replace('e', 'f'), report('a')), /f and d/)
  assert.throws(() => check('wss://a.test:7443', admit('f'), report('a')), /f and a/)
  assert.throws(() => check('wss://localhost:7000', admit('f'), report('a')), /other machines cannot reach/)
  assert.is(check('wss://d.lie:7000', admit('f'), report('a'), report('b'), report('c', { domain: 'lie' })), undefined)
  assert.match(check('wss://d.test:7000', admit('f')) ?? '', 'no signer reported the addresses')
})

test.run()
