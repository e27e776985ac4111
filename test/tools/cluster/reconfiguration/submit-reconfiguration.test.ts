/**
 * Submits approved steps to mock signers that validate them, while automatic garbage-collection
 * epochs begin and a Byzantine signer lies.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { fake, fakeEd25519 } from '../../../../src/lib/base/bls/fake-signatures.js'
import { toHex } from '../../../../src/lib/base/bytes.js'
import { MusigError } from '../../../../src/lib/base/errors.js'
import type { Client } from '../../../../src/lib/client/client.js'
import { type Manifest, makeManifest } from '../../../../src/lib/protocol/model/manifest.js'
import {
  decodeReconfiguration,
  manifestAfter,
  type ReconfigurationStep,
  validateReconfiguration,
} from '../../../../src/lib/protocol/model/reconfiguration.js'
import type { Transaction } from '../../../../src/lib/protocol/model/transaction.js'
import { getSigners } from '../../../../src/lib/simulator/signer-keys.js'
import {
  approvalSubjectOf,
  type ProposedStep,
} from '../../../../src/lib/tools/cluster/reconfiguration/proposal-file.js'
import {
  type ReconfigurationOptions,
  submitReconfiguration,
} from '../../../../src/lib/tools/cluster/reconfiguration/submit-reconfiguration.js'

const crypto = { bls: fake, ed25519: fakeEd25519 }
const made = getSigners(crypto, { n: 5, tolerance: '1/2', fanout: 2, regions: [], timing: {}, deltaMs: 0, spare: 0 })
const genesis = makeManifest({ ...made.manifest, retentionSeconds: 60 })
const endpoints = genesis.signers.map(({ publicKey }) => ({
  url: '',
  publicKey: toHex(publicKey),
  withholdsVotes: false,
}))
const evict = (index: number): ReconfigurationStep => ({
  type: 'evict',
  publicKey: genesis.signers[index]?.publicKey ?? new Uint8Array(),
})
const RENEW: ReconfigurationStep = { type: 'renew', time: 1 }

class MockSigners {
  current: Manifest = genesis
  /** The signer to which each transaction was submitted. */
  readonly recipients: (number | undefined)[] = []
  /** What happens to the next transactions: another step comes first, perhaps with a false receipt. */
  readonly races: { step: ReconfigurationStep; hasFalseReceipt?: boolean }[] = []
  /** The signers that say that signer 3 has not answered their proposals. */
  complaining: readonly number[] = []

  execute(step: ReconfigurationStep): void {
    this.current = manifestAfter(this.current, step)
  }

  /** Submits an eviction of signer 4 that was approved in the first epoch. */
  evict(warn?: (line: string) => void) {
    return this.submit({ manifest: genesis, step: evict(4) }, made.keys, { warn })
  }

  submit(proposed: ProposedStep, keys: typeof made.keys, options: Partial<ReconfigurationOptions> = {}) {
    const { digest } = approvalSubjectOf(proposed)
    const approvals = new Map(keys.map(({ bls }, index) => [index, fake.sign(bls, digest)]))
    const client = {
      manifest: async () => this.current,
      briefStatus: async ({ from }: { from: number }) => ({
        ...endpoints[from],
        health: 'ready',
        epoch: this.current.epoch,
        connected: [],
      }),
      conduct: async ({ from }: { from: number }) => this.#conductOf(from),
      signerSet: async () => ({ signers: [] }),
      submit: async (transaction: Transaction, { to }: { to?: number }) => this.#submit(transaction, to),
    } as unknown as Client
    const { signal } = new AbortController()
    const context = { client, endpoints, peers: [], signal, crypto, cluster: undefined, fetchManifest: client.manifest }
    return submitReconfiguration({ ...context, ...options }, proposed, approvals)
  }

  #conductOf(signer: number): object {
    const unanswered = { signer: 3, duty: 'answer', batchId: 'ab'.repeat(32), ageMs: 5000, isCertain: true }
    const missing = this.complaining.includes(signer) ? [unanswered] : []
    const held = { proposal: [], certificate: [] }
    return {
      ...{ votes: { given: 0, missed: 0 }, latencyMs: { vote: null, commit: null, execute: null } },
      ...{ decisions: 1, signers: [] },
      duties: { epoch: this.current.epoch, readyForMs: 60_000, batches: 1, roots: [], held, missing },
    }
  }

  #submit(transaction: Transaction, to: number | undefined): object {
    this.recipients.push(to)
    const race = this.races.shift()
    if (race) this.execute(race.step)
    if (!race?.hasFalseReceipt) {
      const problem = validateReconfiguration(crypto, this.current, transaction)
      if (problem !== undefined) throw new MusigError('REJECTED', problem)
      this.execute(decodeReconfiguration(transaction).step)
    }
    return { txId: 'id', receipt: { ok: true } }
  }
}

test('approvals outlast garbage-collection epochs before and during the submission, and count once', async () => {
  const signers = new MockSigners()
  signers.execute(RENEW)
  signers.execute(RENEW)
  signers.races.push({ step: RENEW }, { step: RENEW, hasFalseReceipt: true })
  const { txId, manifest } = await signers.evict()
  assert.equal([txId, manifest.epoch, manifest.n, manifest.manifestId], ['id', 5, 4, signers.current.manifestId])
  signers.execute(RENEW)
  const again = await signers.evict()
  assert.equal([again.txId, again.manifest.epoch, signers.recipients.length], [null, 6, 3])
})

test('another step of the operators invalidates the approvals', async () => {
  const signers = new MockSigners()
  signers.races.push({ step: evict(3) })
  assert.match(await signers.evict().then(String, String), /the current epoch is 1/)
  assert.match(await signers.evict().then(String, String), /propose it again/)
})

test('an eviction is never submitted to the signer that it evicts', async () => {
  for (let run = 0; run < 40; run++) {
    const signers = new MockSigners()
    await signers.evict()
    assert.ok([0, 1, 2, 3].includes(signers.recipients[0] ?? 4))
  }
})

test('an eviction that leaves no tolerance says so before it is submitted', async () => {
  const [signers, warnings] = [new MockSigners(), [] as string[]]
  await signers.evict((line) => warnings.push(`${signers.recipients.length} submitted: ${line}`))
  assert.match(warnings.join(), /^0 submitted: after this eviction, .* stops if one signer is lost/)
})

test('an admission after which one Byzantine signer could fork the cluster needs --force', async () => {
  const [fifth, ...others] = genesis.signers
  assert.ok(fifth)
  const four = makeManifest({ ...genesis, signers: others })
  const proposed: ProposedStep = { manifest: four, step: { type: 'admit', signer: fifth } }
  const signers = new MockSigners()
  signers.current = four
  assert.match(await signers.submit(proposed, made.keys.slice(1)).then(String, String), /could fork.*--force/)
  assert.is(signers.recipients.length, 0)
  assert.is((await signers.submit(proposed, made.keys.slice(1), { force: true })).manifest.n, 5)
})

test('an eviction is refused if the quorum would need a silent signer, but not on the word of the one that leaves', async () => {
  const outcomeIf = (complaining: number[]) =>
    Object.assign(new MockSigners(), { complaining })
      .evict()
      .then(
        () => 'evicted',
        (error: MusigError) => error.message,
      )
  assert.match(await outcomeIf([0, 1]), /would stop after evicting .* is suspected of withholding votes/)
  assert.is(await outcomeIf([0, 4]), 'evicted')
})

test.run()
