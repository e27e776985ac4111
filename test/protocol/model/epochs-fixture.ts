/** Builds the epochs of a small cluster from a list of steps, without running the cluster. */

import type { Crypto } from '../../../src/lib/base/bls/backend.js'
import { equalBytes } from '../../../src/lib/base/bytes.js'
import { Epochs } from '../../../src/lib/protocol/core/journal/epochs.js'
import { type Manifest, signerEntry } from '../../../src/lib/protocol/model/manifest.js'
import {
  approve,
  makeReconfigurationTransaction,
  type ReconfigurationStep,
  type ReconfigurationVersion,
} from '../../../src/lib/protocol/model/reconfiguration.js'
import type { Transaction } from '../../../src/lib/protocol/model/transaction.js'
import { getSigners, type SecretKeys, type Signers } from '../../../src/lib/simulator/signer-keys.js'

/** A cluster of `n` signers and two spare ones, with the epochs that it has passed through. */
export class EpochsFixture {
  readonly epochs: Epochs
  readonly genesis: Manifest
  readonly #signers: Signers

  constructor(
    readonly crypto: Crypto,
    n: number,
    retentionSeconds = 0,
    settings = { tolerance: '1/2', deltaMs: 100 },
  ) {
    const options = { n, ...settings, fanout: 2, regions: [], timing: {}, spare: 2 }
    this.#signers = getSigners(crypto, { ...options, retentionSeconds })
    this.genesis = this.#signers.manifest
    this.epochs = new Epochs(this.genesis)
  }

  /** Returns the BLS secret keys of a manifest's signers, by index. */
  secretKeysOf(manifest: Manifest): Uint8Array[] {
    return this.keysOf(manifest).map(({ bls }) => bls)
  }

  /** Returns both secret keys of a manifest's signers, by index. */
  keysOf({ signers }: Manifest): SecretKeys[] {
    const { keys, publicKeys } = this.#signers
    return signers.map(({ publicKey }) => keys[publicKeys.findIndex((k) => equalBytes(k, publicKey))] as SecretKeys)
  }

  /** Returns the step that admits the spare signer 0 or 1. */
  admit(spare: number): ReconfigurationStep & { type: 'admit' } {
    const { bls, link } = this.#signers.keys[this.genesis.n + spare] as SecretKeys
    return { type: 'admit', signer: signerEntry(this.crypto, bls, link, `spare ${spare}`) }
  }

  /** Returns the step that evicts a signer of the genesis manifest. */
  evict(signer: number): ReconfigurationStep & { type: 'evict' } {
    return { type: 'evict', publicKey: this.#signers.publicKeys[signer] as Uint8Array }
  }

  /** Ends the epoch of `manifest` with a step that `count` signers approve (default: a quorum). */
  take(
    step: ReconfigurationStep,
    version: ReconfigurationVersion = 2,
    count = this.epochs.manifest.quorum,
    manifest = this.epochs.manifest,
  ): this {
    const { crypto } = this
    const keys = this.secretKeysOf(manifest).slice(0, count)
    const approvals = new Map(keys.map((key, signer) => [signer, approve(crypto.bls, manifest, step, key, version)]))
    const transaction = makeReconfigurationTransaction(crypto, manifest, step, approvals, Uint8Array.of(0), version)
    const batchId = (manifest.epoch + 1).toString(16).padStart(64, '0')
    this.epochs.begin({ batchId, transaction: transaction as Transaction })
    return this
  }

  /** Starts `count` garbage-collection epochs. */
  renew(count: number): this {
    for (let i = 0; i < count; i++) this.take({ type: 'renew', time: this.epochs.renewedAt + 1 })
    return this
  }

  /** Takes steps of both versions and of most kinds, before and under retention: 15 epochs. */
  withVariedHistory(): this {
    this.take(this.admit(0), 1).take({ type: 'renew', time: 1 }, 1).renew(1).take(this.evict(0))
    this.take({ type: 'retention', seconds: 60 }).renew(2).take(this.evict(1), 1).renew(2)
    this.take({ type: 'replace', publicKey: this.evict(2).publicKey, signer: this.admit(1).signer }).renew(1)
    return this.take({ type: 'upgrade', machine: `sha256:${'ab'.repeat(32)}/keyed` }).renew(2)
  }
}
