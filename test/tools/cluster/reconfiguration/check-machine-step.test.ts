/** Which upgrades and repairs the commands accept, given what honest and Byzantine signers report. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { fake, fakeEd25519 } from '../../../../src/lib/base/bls/fake-signatures.js'
import { toHex } from '../../../../src/lib/base/bytes.js'
import { MusigError } from '../../../../src/lib/base/errors.js'
import type { Client } from '../../../../src/lib/client/client.js'
import { Unauthorized } from '../../../../src/lib/client/connections/http-call.js'
import { signerEntry } from '../../../../src/lib/protocol/model/manifest.js'
import type { MachineStep } from '../../../../src/lib/protocol/model/state-machine-steps.js'
import {
  checkAgainstFatalTransactions,
  checkBeforeApproval,
  checkNodesAreReady,
  confirmedFatalTransactions,
} from '../../../../src/lib/tools/cluster/reconfiguration/check-machine-step.js'
import { chooseKeyedRules } from '../../../../src/lib/tools/cluster/reconfiguration/choose-keyed-rules.js'
import { type Survey, surveyCluster } from '../../../../src/lib/tools/cluster/reconfiguration/probe-signers.js'
import { testManifest } from '../../../manifest.js'

function entry(name: string) {
  const secret = new Uint8Array(32).fill(name.charCodeAt(0))
  return signerEntry({ bls: fake, ed25519: fakeEd25519 }, secret, secret, name)
}
const key = (name: string) => toHex(entry(name).publicKey)
const manifest = testManifest([...'abcde'].map(entry))
const DIGEST = `sha256:${'d'.repeat(64)}`
const [FATAL, HEALTHY] = ['1'.repeat(64), '2'.repeat(64)]
const UPGRADE: MachineStep = { type: 'upgrade', machine: `${DIGEST}/keyed` }
const repair = (...transactions: string[]): MachineStep => ({ type: 'repair', machine: `${DIGEST}/3`, transactions })

/** Each string lists signers by their one-letter names. */
interface Cluster {
  reached?: string
  down?: string
  unauthorized?: string
  lacking?: string
  /** The signers that report `FATAL`. */
  halted?: string
  /** The signers that report `HEALTHY` as fatal, many times. */
  byzantine?: string
}

function surveyOf({ reached = 'abcde', ...cluster }: Cluster): Promise<Survey> {
  const is = (what: keyof typeof cluster, name: string) => cluster[what]?.includes(name) === true
  const client = {
    briefStatus: async ({ from }: { from: number | object }) => {
      const name = typeof from === 'number' ? (reached[from] ?? '') : 'p'
      if (is('down', name)) throw new MusigError('UNREACHABLE', 'down')
      if (is('unauthorized', name)) throw Object.create(Unauthorized.prototype)
      const ids = [...(is('halted', name) ? [FATAL] : []), ...(is('byzantine', name) ? Array(9).fill(HEALTHY) : [])]
      const fatal = ids.map((txId) => ({ txId, reason: is('byzantine', name) ? '!' : 'it printed' }))
      return {
        ...{ publicKey: key(name), health: fatal.length > 0 ? 'halted' : 'ready', epoch: 0, connected: [] },
        machineFiles: is('lacking', name) ? [] : [DIGEST],
        machine: { name: 'own', failures: {}, lastFailure: null, slow: null, fatal },
      }
    },
    health: async () => ({ status: 'ready' }),
    signerSet: async () => ({
      signers: [...'abcde'].map((name) => ({
        publicKey: key(name),
        responds: true,
      })),
    }),
  } as unknown as Client
  const endpoints = [...reached].map((name) => ({ url: '', publicKey: key(name), withholdsVotes: false }))
  return surveyCluster({ client, endpoints, peers: [0] }, manifest, [])
}

function outcomeOf(check: () => unknown): string {
  try {
    return `accepted: ${check() ?? ''}`
  } catch (error) {
    return `${(error as MusigError).code} ${(error as MusigError).message}`
  }
}

test('a transaction counts as fatal only if a quorum, or every accessible signer, reports it', async () => {
  const confirmed = [{ txId: FATAL, reason: 'it printed' }]
  for (const [cluster, expected] of [
    [{ halted: 'abcde', byzantine: 'a' }, confirmed],
    [{ halted: 'abcd', down: 'e' }, confirmed],
    [{ halted: 'a', reached: 'a' }, confirmed],
    [{ halted: 'a', unauthorized: 'bcde' }, confirmed],
    [{ halted: 'abc' }, []],
    [{ byzantine: 'ab' }, []],
    [{ byzantine: 'a', down: 'bcde' }, []],
    [{ byzantine: 'b', down: 'a', unauthorized: 'cde' }, []],
  ] as const)
    assert.equal(confirmedFatalTransactions(manifest, await surveyOf(cluster)), expected, JSON.stringify(cluster))
})

test('a repair may list only confirmed transactions, and an upgrade must wait for the repair', async () => {
  const survey = await surveyOf({ halted: 'abcde', byzantine: 'e' })
  const check = (step: MachineStep) => outcomeOf(() => checkAgainstFatalTransactions(step, manifest, survey))
  assert.is(check(repair(FATAL)), 'accepted: ')
  assert.match(check(repair(FATAL, HEALTHY)), /^BAD_INPUT the repair lists the transaction 2+, which too few/)
  assert.match(check(UPGRADE), /^BAD_INPUT .* has halted .* repair the state machine first/)
  assert.equal(survey.obstacles.size, 0, 'halted signers vote')
})

test('signers without the file are named, and signers that are down are a warning', async () => {
  const check = async (cluster: Cluster, force = false) => {
    const survey = await surveyOf(cluster)
    return outcomeOf(() => checkNodesAreReady(UPGRADE, manifest, survey, force))
  }
  assert.is(await check({}), 'accepted: ')
  assert.match(await check({ lacking: 'c' }), /^NOT_FOUND the file sha256:d+\/keyed is missing at c;.*--force/)
  assert.match(await check({ lacking: 'c' }, true), /^accepted: the file .* is missing at c;/)
  assert.match(await check({ down: 'e' }), /^accepted: e did not respond/)
})

test('an operator approves only what their own signer confirms', async () => {
  const check = async (step: MachineStep, cluster: Cluster) => {
    const [own] = (await surveyOf({ ...cluster, reached: 'a' })).reports
    return outcomeOf(() => checkBeforeApproval(step, own))
  }
  assert.is(await check(repair(FATAL), { halted: 'a' }), 'accepted: ')
  assert.match(await check(repair(FATAL, HEALTHY), { halted: 'a' }), /^CHECK_FAILED .* 2+ as fatal/)
  assert.match(await check(repair(FATAL), { down: 'a' }), /^UNREACHABLE /)
  assert.match(await check(UPGRADE, { down: 'a' }), /^accepted: your signer was not asked/)
  assert.match(await check(UPGRADE, { lacking: 'a' }), /^NOT_FOUND your signer lacks the file/)
})

test('an upgrade takes the newest rules, and a repair keeps the present ones', () => {
  const [earlier, newest] = [`${DIGEST}/keyed`, `${DIGEST}/5/keyed`]
  const engine = (offset: number) => `${DIGEST}/quickjs1-1000000-1-${offset}000064/keyed`
  const choose = (type: MachineStep['type'], file: string, machine: string) =>
    chooseKeyedRules({ type, machine: file }, { ...manifest, machine })
  assert.is(choose('upgrade', newest, earlier), newest)
  assert.is(choose('repair', newest, earlier), earlier)
  assert.is(choose('repair', newest, newest), newest)
  assert.is(choose('upgrade', engine(4), engine(2)), engine(4))
  assert.is(choose('repair', engine(4), engine(2)), engine(2))
  assert.is(choose('repair', engine(4), `${DIGEST}/6/keyed`), engine(3), 'entering the sandbox brings no grants')
})

test.run()
