/** Which version a reconfiguration gets, given what honest and Byzantine nodes report. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex } from '../../../src/lib/base/bytes.js'
import { MusigError } from '../../../src/lib/base/errors.js'
import { fake, fakeEd25519 } from '../../../src/lib/bls/fake-signatures.js'
import type { Client } from '../../../src/lib/client/client.js'
import {
  chooseVersion,
  outdatedNodesWarning,
} from '../../../src/lib/cluster/reconfiguration/choose-compatible-version.js'
import { surveyCluster } from '../../../src/lib/cluster/reconfiguration/probe-signers.js'
import { leavingKeysOf } from '../../../src/lib/cluster/reconfiguration/proposal-file.js'
import { OWN_CAPABILITIES } from '../../../src/lib/contract/capabilities.js'
import { type SignerEntry, signerEntry } from '../../../src/lib/core/model/manifest.js'
import type { ReconfigurationStep, ReconfigurationVersion } from '../../../src/lib/core/model/reconfiguration.js'
import { testManifest } from '../../manifest.js'

function entry(name: string): SignerEntry {
  const secret = new Uint8Array(32).fill(name.charCodeAt(0))
  return signerEntry({ bls: fake, ed25519: fakeEd25519 }, secret, secret, name)
}
const key = (name: string): string => toHex(entry(name).publicKey)
const EVICT: ReconfigurationStep = { type: 'evict', publicKey: entry('e').publicKey }
const ADMIT: ReconfigurationStep = { type: 'admit', signer: entry('f') }
const REPLACE: ReconfigurationStep = { type: 'replace', publicKey: entry('e').publicKey, signer: entry('f') }
const STRANGER = { linkKey: 'ab'.repeat(32), address: '192.0.2.7' }

/** A cluster. Each string lists signers by their one-letter names. */
interface Cluster {
  names?: string
  /** The signers whose APIs the operator can reach. */
  reached?: string
  old?: string
  down?: string
  isLarge?: boolean
  /** For each peer of the cluster's folder, whether it is old. */
  peers?: boolean[]
  /** What a signer reports at /api/signer-set instead of the truth. */
  claims?: Record<string, object>
  retentionSeconds?: number
}

/** Returns the chosen version, its steps and its warnings, or the error. */
async function choice(
  step: ReconfigurationStep,
  cluster: Cluster,
  requested?: ReconfigurationVersion,
): Promise<string> {
  const {
    names = 'abcde',
    reached = names,
    old = '',
    down = '',
    isLarge,
    peers = [],
    claims,
    retentionSeconds,
  } = cluster
  const manifest = testManifest([...names].map(entry), retentionSeconds ? { retentionSeconds } : {})
  const client = {
    briefStatus: async ({ from }: { from: number | { peer: number } }) => {
      const name = typeof from === 'number' ? (reached[from] ?? '') : 'peer'
      if (down.includes(name)) throw new MusigError('UNREACHABLE', 'down')
      const isOld = typeof from === 'number' ? old.includes(name) : peers[from.peer]
      return {
        publicKey: key(name),
        health: 'ready',
        epoch: 0,
        connected: [],
        ...(!isOld && { capabilities: OWN_CAPABILITIES }),
      }
    },
    signerSet: async ({ from }: { from: number }) => {
      const name = reached[from] ?? ''
      if (old.includes(name) && !claims?.[name]) throw new MusigError('NOT_FOUND', 'no such route')
      const signers = [...names].map((other) => ({
        ...{ publicKey: key(other), address: null, responds: !down.includes(other), votes: true },
        capabilities: down.includes(other) ? null : old.includes(other) ? [] : OWN_CAPABILITIES,
      }))
      const outdatedPeers = peers.flatMap((isOld, i) => (isOld ? [{ linkKey: `0${i}`, address: '127.0.0.1' }] : []))
      return { signers, outdatedPeers, version1Problem: isLarge ? 'too many keys' : null, ...claims?.[name] }
    },
  } as unknown as Client
  const endpoints = [...reached].map((name) => ({ url: '', publicKey: key(name), withholdsVotes: false }))
  const survey = await surveyCluster({ client, endpoints, peers: [...peers.keys()] }, manifest, leavingKeysOf([step]))
  try {
    const { version, steps, warning } = chooseVersion({ manifest, steps: [step] }, survey, requested)
    const note = warning ?? outdatedNodesWarning({ manifest, steps, version }, survey)
    return `${version} ${steps.map(({ type }) => type).join()}${note ? `: ${note}` : ''}`
  } catch (error) {
    assert.instance(error, MusigError)
    return `${(error as MusigError).code} ${(error as MusigError).message}`
  }
}

test('version 2 is the default, also while a signer of unknown release is down', async () => {
  assert.is(await choice(REPLACE, { peers: [false] }), '2 replace')
  assert.is(await choice(EVICT, { isLarge: true, names: 'abcdegh', old: 'd', down: 'd' }), '2 evict')
})

test('an older signer or peer leads to version 1 within its limits, and is named beyond them', async () => {
  assert.match(await choice(REPLACE, { old: 'b' }), /^1 evict,admit: using version 1, because b does not support/)
  assert.match(await choice(ADMIT, { peers: [false, true] }), /^1 admit: using version 1, because peer 1 does not/)
  assert.match(
    await choice(EVICT, { old: 'cbe', peers: [true], isLarge: true }),
    /^UNSUPPORTED b, c,? (and )?peer 0 do not support version 2 .*: too many keys\. No step was submitted\. Upgrade them/,
  )
})

test('an operator who reaches one signer learns the releases of the others from it', async () => {
  assert.is(await choice(ADMIT, { reached: 'a' }), '2 admit')
  assert.match(await choice(ADMIT, { reached: 'a', old: 'd', isLarge: true }), /^UNSUPPORTED d does not/)
  assert.match(await choice(ADMIT, { reached: 'a', old: 'abcde' }), /^1 admit/)
})

test('a signer cannot block or downgrade its own removal by what it reports', async () => {
  const accusations = [...'abcde'].map((name) => ({
    publicKey: key(name),
    responds: true,
    votes: true,
    capabilities: [],
  }))
  const claims = { e: { signers: accusations, outdatedPeers: [STRANGER], version1Problem: null } }
  for (const isLarge of [false, true])
    for (const reached of ['abcde', 'ae'])
      for (const old of ['', 'e']) {
        assert.is(await choice(EVICT, { old, isLarge, reached, claims }), '2 evict')
        assert.is(await choice(REPLACE, { old, isLarge, reached, claims }), '2 replace')
      }
  const blocking = { e: { version1Problem: 'invented' } }
  assert.match(await choice(EVICT, { old: 'bcd', claims: blocking }), /^1 evict/)
})

test('the release of a leaving signer counts if the quorum needs its vote', async () => {
  assert.match(await choice(EVICT, { names: 'abce', old: 'e' }), /^1 evict: using version 1, because e does not/)
})

test('an unknown older peer blocks an admission beyond the limits, but never a removal', async () => {
  const claims = { a: { outdatedPeers: [STRANGER, null, { linkKey: 1 }] } }
  const name = 'the peer with the link key abababababab… at 192.0.2.7 does not support'
  assert.match(await choice(ADMIT, { claims, isLarge: true }), `UNSUPPORTED ${name}`)
  assert.match(await choice(EVICT, { claims, isLarge: true }), `2 evict: ${name}`)
  assert.match(await choice(EVICT, { claims }), /^1 evict/)
})

test('the operator can insist on a version, and a cluster with retention never uses version 1', async () => {
  assert.match(await choice(EVICT, { old: 'b', isLarge: true }, 2), /^2 evict: b does not .* will stop/)
  assert.is(await choice(REPLACE, {}, 1), '1 evict,admit')
  assert.match(await choice(EVICT, { old: 'b', retentionSeconds: 60 }), /^2 evict/)
})

test.run()
