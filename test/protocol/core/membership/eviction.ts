/** Builds reconfigurations for tests. */
import * as assert from 'uvu/assert'
import { fake } from '../../../../src/lib/base/bls/fake-signatures.js'
import type { Manifest } from '../../../../src/lib/protocol/model/manifest.js'
import {
  approve,
  makeReconfigurationTransaction,
  manifestAfter,
  type ReconfigurationStep,
  type ReconfigurationVersion,
} from '../../../../src/lib/protocol/model/reconfiguration.js'
import type { Transaction } from '../../../../src/lib/protocol/model/transaction.js'
import { FAKE, type SmallCluster } from '../small-cluster.js'

/** Builds a reconfiguration that evicts the last signer of a manifest. */
export function eviction(
  small: SmallCluster,
  manifest: Manifest = small.manifest,
): { transaction: Transaction; next: Manifest } {
  return change(small, { type: 'evict', publicKey: manifest.signers.at(-1)?.publicKey ?? new Uint8Array(48) }, manifest)
}

/** Builds a reconfiguration that all signers of a manifest approve. */
export function change(
  small: SmallCluster,
  step: ReconfigurationStep,
  manifest: Manifest = small.manifest,
  version: ReconfigurationVersion = 1,
): { transaction: Transaction; next: Manifest } {
  const approvals = new Map(
    manifest.signers.map((_, seat) => [
      seat,
      approve(fake, manifest, step, small.keys[seat]?.bls ?? new Uint8Array(32), version),
    ]),
  )
  const transaction = makeReconfigurationTransaction(FAKE, manifest, step, approvals, new Uint8Array(16), version)
  assert.ok(transaction)
  return { transaction: transaction as Transaction, next: manifestAfter(manifest, step) }
}
