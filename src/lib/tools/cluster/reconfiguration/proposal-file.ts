/**
 * The file format of a reconfiguration proposal, and the count of the approvals that it needs. A
 * proposal holds the current manifest, the step and the reason. Operators share the file, and each
 * operator can review and approve it offline (`node/keys/manifest-approvals.ts`).
 */

import type { Crypto } from '../../../base/bls/backend.js'
import { equalBytes, toHex } from '../../../base/bytes.js'
import { bytes, fromJson, list, object, rejectValue, text, toJson } from '../../../base/codec.js'
import { MusigError } from '../../../base/errors.js'
import { type ApprovalSubject, type Approvals, genesisSubject } from '../../../node/keys/manifest-approvals.js'
import { checkAddresses } from '../../../node/process/validate-advertised-addresses.js'
import { loadManifest, type Manifest, manifestToJson } from '../../../protocol/model/manifest.js'
import {
  addedSignerOf,
  approvalDigest,
  manifestAfter,
  type ReconfigurationStep,
  removedKeyOf,
  stepCodec,
  validateStep,
} from '../../../protocol/model/reconfiguration.js'
import { linkUrl } from '../../../system/address-validation.js'

const SCHEMA = 2

/** The fields of the file besides its schema and its manifest. Its lists have at most `maxSteps` entries. */
export function proposalCodec(maxSteps: number) {
  return object({
    why: text(1000),
    steps: list(stepCodec, maxSteps),
    addresses: list(object({ publicKey: bytes(48), url: text(200, 1) }), maxSteps),
  })
}

/** The part of a proposal that approvals cover: a step, and the manifest that it starts from. */
export interface ProposedStep {
  manifest: Manifest
  step: ReconfigurationStep
}

/** A proposed reconfiguration. */
export interface Proposal extends ProposedStep {
  why: string
  /** The link address of the joining signer, if there is one. */
  addresses: { publicKey: Uint8Array; url: string }[]
}

/** Returns the public key, in hex, of the signer that a step removes, or an empty list. */
export function leavingKeysOf(step: ReconfigurationStep): string[] {
  const removed = removedKeyOf(step)
  return removed ? [toHex(removed)] : []
}

/** Returns the manifest after the step. Throws `BAD_INPUT` if that would be invalid. */
export function nextManifestOf({ manifest, step }: ProposedStep): Manifest {
  return manifestAfter(manifest, step)
}

/** Returns what an approval of the step signs. */
export function approvalSubjectOf(proposed: ProposedStep): ApprovalSubject {
  const { manifest, step } = proposed
  const digest = approvalDigest(manifest, nextManifestOf(proposed), step, 2)
  return { name: `this change of “${manifest.name}” in epoch ${manifest.epoch}`, digest, signers: manifest.signers }
}

/** Returns how many approvals a reconfiguration still needs, and the signers that can give them. */
export function missingApprovals(
  { quorum, signers }: Manifest,
  approvals: Approvals,
): { missing: number; of: string[] } {
  const of = signers.filter((_, index) => !approvals.has(index)).map(({ name }) => name)
  return { missing: Math.max(0, quorum - approvals.size), of }
}

/** Returns the content of a proposal's file. */
export function proposalToJson({ manifest, step, why, addresses }: Proposal): object {
  return {
    schema: SCHEMA,
    ...(toJson(proposalCodec(1), { why, steps: [step], addresses }) as object),
    manifest: manifestToJson(manifest),
  }
}

/**
 * Reads a document to approve, which is either a reconfiguration proposal or a genesis manifest.
 * Throws `BAD_ENCODING` or `BAD_INPUT` if it is invalid.
 */
export function readApprovalSubject(
  json: unknown,
  crypto: Crypto,
  what?: string,
): { matter: ApprovalSubject; proposal?: Proposal } {
  if (!isProposal(json)) return { matter: genesisSubject(loadManifest(json, crypto.bls, what)) }
  const proposal = readProposal(json, crypto, what)
  return { matter: approvalSubjectOf(proposal), proposal }
}

/** Whether a document is a reconfiguration proposal rather than a manifest. */
export function isProposal(json: unknown): boolean {
  return typeof json === 'object' && json !== null && 'steps' in json
}

/**
 * Reads a proposal and validates its manifest with all proofs, its step and its address. `what`
 * names the document in errors. Throws `BAD_ENCODING` or `BAD_INPUT`.
 */
export function readProposal(json: unknown, crypto: Crypto, what = 'proposal'): Proposal {
  if (typeof json !== 'object' || json === null) rejectValue(what, 'not an object')
  if (!isProposal(json)) rejectValue(what, 'not a reconfiguration proposal; create one with “musig manifest propose”')
  const { schema, manifest, ...rest } = json as Record<string, unknown>
  if (schema === 1) rejectValue(what, 'a version 1 proposal can only be shown; propose it again')
  if (schema !== SCHEMA) rejectValue(`${what}.schema`, 'unsupported version; this release reads only versions 1 and 2')
  const { why, steps, addresses } = fromJson(proposalCodec(1), rest, what)
  const step = steps[0] ?? rejectValue(`${what}.steps`, 'the proposal changes nothing, because it has no step')
  const proposal: Proposal = { manifest: loadManifest(manifest, crypto.bls), step, why, addresses }
  checkProposal(proposal, crypto)
  return proposal
}

/** Throws `BAD_INPUT` if the step is invalid or the address cannot be dialled. */
export function checkProposal(proposal: Proposal, crypto: Crypto): void {
  const { manifest, step } = proposal
  const problem = validateStep(crypto, manifest, step)
  if (problem !== undefined) throw new MusigError('BAD_INPUT', `this change cannot be made: ${problem}`)
  // This throws if no signer would be left, or two would have the same key.
  nextManifestOf(proposal)
  // Approvals do not cover the address, so it must not redirect any other signer.
  const joiner = addedSignerOf(step)
  const addresses = proposal.addresses.map(({ publicKey, url }) => {
    if (!joiner || !equalBytes(joiner.publicKey, publicKey))
      throw new MusigError(
        'BAD_INPUT',
        `the proposal has an address for the key ${toHex(publicKey).slice(0, 12)}, but does not admit that key as a signer; create the proposal again`,
      )
    return { owner: joiner.name, url: linkUrl(url, `the address of ${joiner.name}`) }
  })
  checkAddresses(addresses)
}
