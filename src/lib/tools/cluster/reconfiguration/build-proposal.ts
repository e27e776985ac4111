/** Builds a reconfiguration proposal from the flags of `manifest propose`. */

import type { Crypto } from '../../../base/bls/backend.js'
import { toHex } from '../../../base/bytes.js'
import { invariant, MusigError } from '../../../base/errors.js'
import { excerpt, listOf } from '../../../base/normalize-user-input.js'
import { MAX_RETENTION_SECONDS, retentionText } from '../../../base/retention-period.js'
import type { Manifest, SignerEntry } from '../../../protocol/model/manifest.js'
import {
  addedSignerOf,
  type ReconfigurationStep,
  removedKeyOf,
  signerIndexOf,
} from '../../../protocol/model/reconfiguration.js'
import { clockMarginSeconds } from '../../../protocol/model/retention.js'
import type { MachineStep } from '../../../protocol/model/state-machine-steps.js'
import { readSignerArguments } from '../signer-arguments.js'
import { checkProposal, type Proposal } from './proposal-file.js'

/**
 * The reconfiguration that an operator requests. With both `evict` and `admit`, one signer replaces
 * another.
 */
export interface RequestedReconfiguration {
  /** The signer that leaves, by its name or the first digits of its public key. */
  evict?: string | undefined
  /** The joining signer, as FILE=ADDRESS. */
  admit?: string | undefined
  /** Whether to start a garbage-collection epoch with the same signers. */
  renew: boolean
  /** The retention period to adopt, in seconds. */
  retention?: number | undefined
  /** An upgrade or repair of the state machine. */
  machineStep?: MachineStep | undefined
  why: string
}

/** The assumed maximum clock skew, in seconds. */
const MAX_CLOCK_SKEW_S = 10
/** The minimum number of public key digits that identify a signer. */
const MIN_KEY_DIGITS = 6

/**
 * A time that all clocks have passed, in seconds since 1970. Under retention, it is no earlier than
 * the cut-off time of an automatic epoch that has just begun.
 */
export function safePastTime({ retentionSeconds }: Pick<Manifest, 'retentionSeconds'> = {}): number {
  const margin = retentionSeconds === undefined ? MAX_CLOCK_SKEW_S : clockMarginSeconds(retentionSeconds)
  return Math.floor(Date.now() / 1000) - Math.min(MAX_CLOCK_SKEW_S, margin)
}

/** Returns the step that sets the retention period. Throws `BAD_INPUT` for 0 or the current one. */
export function retentionStep({ name, retentionSeconds }: Manifest, seconds: number): ReconfigurationStep {
  if (seconds === (retentionSeconds ?? 0))
    throw new MusigError('BAD_INPUT', `“${name}” has retention ${retentionText(seconds)} already; nothing would change`)
  if (seconds === 0)
    throw new MusigError(
      'BAD_INPUT',
      `retention cannot be turned off, because transaction ids may have been discarded; give a long period instead, up to ${retentionText(MAX_RETENTION_SECONDS)}`,
    )
  return { type: 'retention', seconds }
}

/**
 * Builds a proposal that starts from the current manifest. Throws `BAD_INPUT` for an unknown signer
 * or an invalid step, and `NOT_FOUND` or `BAD_ENCODING` for the joining signer's key file.
 */
export async function buildProposal(
  manifest: Manifest,
  { evict, admit, renew, retention, machineStep, why }: RequestedReconfiguration,
  crypto: Crypto,
): Promise<Proposal> {
  const leaver = evict === undefined ? undefined : findSigner(manifest, evict)
  const joiners = admit === undefined ? [] : await readSignerArguments([admit], crypto)
  const [joiner] = joiners.map(({ signer }) => {
    const { kind: _, ...entry } = signer
    if (manifest.signers.some(({ name }) => name === entry.name && name !== leaver?.name))
      throw new MusigError('BAD_INPUT', `a signer is called “${entry.name}” already; change “name” in ${admit}`)
    return entry
  })
  const [step, ...others] = [
    signerSetStep(leaver?.publicKey, joiner),
    renew ? ({ type: 'renew', time: safePastTime(manifest) } as const) : undefined,
    retention === undefined ? undefined : retentionStep(manifest, retention),
    machineStep,
  ].filter((requested) => requested !== undefined)
  invariant(step && others.length === 0, 'the flags of a proposal request exactly one step')
  const addresses = joiners.map(({ signer, address: url }) => ({ publicKey: signer.publicKey, url }))
  const proposal = { manifest, why, step, addresses }
  checkProposal(proposal, crypto)
  return proposal
}

/** Returns the step that removes one signer, adds one, or does both; undefined for neither. */
export function signerSetStep(
  publicKey: Uint8Array | undefined,
  signer: SignerEntry | undefined,
): ReconfigurationStep | undefined {
  if (publicKey) return signer ? { type: 'replace', publicKey, signer } : { type: 'evict', publicKey }
  return signer && { type: 'admit', signer }
}

/** The name of a proposal's file, as in `evict-bob.json`. */
export function fileNameOf({ manifest, step }: Proposal): string {
  const removed = removedKeyOf(step)
  const signer = removed ? manifest.signers[signerIndexOf(manifest, removed)] : addedSignerOf(step)
  const who = signer?.name ?? manifest.epoch
  return `${step.type}-${String(who).replace(/[^\w.-]/g, '_')}.json`
}

/**
 * Finds a signer by name or public key prefix. Throws `BAD_INPUT` unless exactly one signer
 * matches.
 */
export function findSigner({ signers }: Manifest, typed: string): SignerEntry {
  const isDigits = typed.length >= MIN_KEY_DIGITS && /^[0-9a-f]+$/.test(typed)
  const named = signers.filter(({ name }) => name === typed)
  const found =
    named.length > 0 ? named : signers.filter(({ publicKey }) => isDigits && toHex(publicKey).startsWith(typed))
  const [only, ...others] = found
  if (only && others.length === 0) return only
  if (only)
    throw new MusigError(
      'BAD_INPUT',
      `${found.length} signers are called “${excerpt(typed)}”; give the first digits of the public key of one: ${listOf(found.map(({ publicKey }) => toHex(publicKey).slice(0, 12)))}`,
    )
  throw new MusigError(
    'BAD_INPUT',
    `no signer is called “${excerpt(typed)}”; there are: ${listOf(signers.map(({ name }) => name))}`,
  )
}
