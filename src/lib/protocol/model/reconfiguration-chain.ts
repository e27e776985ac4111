/**
 * The compact chain of reconfigurations, with which a client or an auditor derives the manifest of
 * a later epoch from a manifest that it trusts (protocol/epochs.md, *The chain for clients*). The
 * chain holds only what a quorum signed, so every change to it is detected.
 */

import type { Crypto } from '../../base/bls/backend.js'
import { type Decoded, fromJson, objectWith, rejectValue, toJson } from '../../base/codec.js'
import { MusigError } from '../../base/errors.js'
import { isFence } from './dependency-keys.js'
import type { Manifest } from './manifest.js'
import { LIMITS } from './protocol-limits.js'
import {
  approvalsCodec,
  decodeReconfiguration,
  manifestAfter,
  manifestOfEpoch,
  type ReconfigurationStep,
  stepCodec,
  validateApprovals,
  validateStep,
  validateStepVersion,
} from './reconfiguration.js'
import { epochCodec } from './signed-statement-digests.js'
import type { Transaction } from './transaction.js'

const requiredFields = { step: stepCodec, approvals: approvalsCodec }
const optionalFields = { epoch: epochCodec }

/**
 * One entry of a chain. Only a version 1 reconfiguration has `epoch`, the epoch that it starts,
 * because the approvals of version 2 do not always cover that number.
 */
type ApprovedStep = { step: ReconfigurationStep; approvals: Decoded<typeof approvalsCodec>; epoch?: number | undefined }

/** The part of a node's list of epochs that a chain is built from (`journal/epochs.ts`). */
interface KnownEpochs {
  /** The first manifest, and then the manifest after each reconfiguration. */
  readonly manifests: readonly Manifest[]
  readonly reconfigurations: readonly { transaction: Transaction }[]
}

/**
 * Returns the JSON form of the chain that leads from epoch `after` to epoch `until`. Throws
 * `NOT_FOUND` if the node has not passed through both epochs.
 */
export function chainBetween({ manifests, reconfigurations }: KnownEpochs, after: number, until: number): unknown[] {
  const [first, latest] = [manifests[0]?.epoch ?? 0, manifests.at(-1)?.epoch ?? 0]
  const unknown = [after, until].find((epoch) => epoch < first || epoch > latest)
  if (unknown !== undefined)
    throw new MusigError('NOT_FOUND', `epoch ${unknown} is not known here; this node knows ${first} to ${latest}`)
  return reconfigurations.flatMap(({ transaction }, i) => {
    const { epoch, retentionSeconds } = manifests[i + 1] as Manifest
    if (epoch <= after || epoch > until) return []
    const { step, approvals } = decodeReconfiguration(transaction)
    if (step.type === 'renew' && retentionSeconds !== undefined) return []
    const entry: ApprovedStep = isFence(transaction.deps) ? { step, approvals } : { epoch, step, approvals }
    return [toJson(objectWith(requiredFields, optionalFields, entry), entry)]
  })
}

/**
 * Returns the manifest of `epoch`, to which the JSON form of a chain leads from `trusted`. Throws
 * `BAD_ENCODING` if the chain is malformed, is not approved, or ends elsewhere.
 *
 * An approved reconfiguration may never have been ordered. The caller must therefore not rely on
 * the result, or remember it, until a result certificate or its cluster file confirms it.
 */
export function followChain(crypto: Crypto, trusted: Manifest, chain: unknown, epoch: number): Manifest {
  const path = 'reconfigurations'
  if (!Array.isArray(chain)) rejectValue(path, 'not a list')
  if (chain.length > LIMITS.changesTold)
    rejectValue(path, `${chain.length} items, at most ${LIMITS.changesTold} are taken`)
  let manifest = trusted
  for (const [i, json] of chain.entries()) {
    const entry = fromJson(objectWith(requiredFields, optionalFields, json), json, `${path}[${i}]`)
    manifest = applyEntry(crypto, manifest, entry, `${path}[${i}]`)
  }
  return (
    manifestOfEpoch([manifest], epoch) ??
    rejectValue(path, `they lead from epoch ${trusted.epoch} to epoch ${manifest.epoch}, not to epoch ${epoch}`)
  )
}

/**
 * Verifies one entry and returns the manifest after it. Under retention, the epoch of that manifest
 * may be too low, because the chain leaves out the renewals.
 */
function applyEntry(crypto: Crypto, manifest: Manifest, { epoch, step, approvals }: ApprovedStep, path: string) {
  if (step.type === 'renew' && manifest.retentionSeconds !== undefined)
    rejectValue(path, 'a chain must not list garbage-collection epochs under retention')
  const version = epoch === undefined ? 2 : 1
  const before =
    manifestOfEpoch([manifest], epoch === undefined ? manifest.epoch : epoch - 1) ??
    rejectValue(path, `epoch ${epoch} does not follow epoch ${manifest.epoch}`)
  const stepProblem = validateStepVersion(step, version) ?? validateStep(crypto, before, step)
  if (stepProblem !== undefined) rejectValue(path, stepProblem)
  const next = manifestAfterOrReject(before, step, path)
  const problem = validateApprovals(crypto, before, next, { step, approvals }, version)
  return problem === undefined ? next : rejectValue(path, problem)
}

function manifestAfterOrReject(manifest: Manifest, step: ReconfigurationStep, path: string): Manifest {
  try {
    return manifestAfter(manifest, step)
  } catch (error) {
    if (error instanceof MusigError) rejectValue(path, error.message)
    throw error
  }
}
