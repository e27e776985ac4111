/**
 * Reads evidence files, as signers store them or as bare evidence, and verifies them using only the
 * manifest.
 */
import type { Id } from '../base/bytes.js'
import { fromJson, quoted } from '../base/codec.js'
import { MusigError } from '../base/errors.js'
import type { Painted, TextOptions } from '../base/sanitize-output.js'
import type { Crypto } from '../bls/backend.js'
import { type Evidence, type EvidenceKind, evidenceCodec, verifyEvidence } from '../core/model/evidence.js'
import type { Manifest } from '../core/model/manifest.js'
import { manifestOfEpoch } from '../core/model/reconfiguration.js'
import { signerRanges } from './multi-signature-diagram-layout.js'
import { printLines, shortId } from './terminal-formatting.js'

/** The schema version of evidence documents. */
const SCHEMA = 1

/** The result of verifying evidence. */
export interface EvidenceVerdict {
  valid: boolean
  kind: EvidenceKind
  /** The indexes of the provably faulty signers. Empty if the evidence is invalid. */
  signers: number[]
  batchIds: Id[]
  /** What the faulty signers did, or why the evidence is invalid. */
  reason: string
}

/**
 * Reads and verifies evidence. The caller must have verified the manifest's proofs of possession.
 * Throws `BAD_INPUT` or `BAD_ENCODING` with the field path if the document is malformed.
 */
export function verifyEvidenceFile(crypto: Crypto, manifest: Manifest, json: unknown, what: string): EvidenceVerdict {
  const { evidence, clusterId } = readEvidence(manifest.clusterId, json, what)
  const invalidVerdict = { valid: false, kind: evidence.type, signers: [], batchIds: [] }
  if (clusterId !== undefined && clusterId !== manifest.clusterId)
    return { ...invalidVerdict, reason: 'the evidence belongs to a different cluster than the manifest' }
  const result = verifyEvidence(crypto, manifest, evidence)
  if (result.type === 'fault') return { ...invalidVerdict, reason: result.fault }
  const { signers, batchIds, text } = result
  return { valid: true, kind: evidence.type, signers, batchIds, reason: text }
}

/**
 * Returns the manifests under which an evidence document may be valid. `known` must contain the
 * manifest after every step of the operators, latest first. Under retention there are too many
 * epochs to try them all, so a stored proof names its epoch.
 */
export function manifestsForEvidence(known: readonly Manifest[], json: unknown): readonly Manifest[] {
  const { epoch } = (json ?? {}) as { epoch?: unknown }
  const isEpoch = typeof epoch === 'number' && Number.isInteger(epoch) && epoch < 2 ** 32
  const named = isEpoch ? manifestOfEpoch(known.toReversed(), epoch) : undefined
  return named ? [named] : known
}

function readEvidence(clusterId: Id, json: unknown, what: string): { evidence: Evidence; clusterId: unknown } {
  const isObject = typeof json === 'object' && json !== null
  if (!isObject || !('evidence' in json || 'type' in json))
    throw new MusigError('BAD_INPUT', `${what} is not evidence: it has no “evidence” field`)
  const { schema = SCHEMA, ...rest } = json as Record<string, unknown>
  if (schema !== SCHEMA)
    throw new MusigError(
      'BAD_INPUT',
      `${what}: schema ${quoted(schema)} is not supported; this version reads schema ${SCHEMA}`,
    )
  const plain = 'evidence' in rest ? rest['evidence'] : rest
  return { evidence: fromJson(evidenceCodec(clusterId), plain, `${what}: evidence`), clusterId: rest['clusterId'] }
}

/** Describes what the evidence proves, or why it is invalid. */
export function evidenceText(verdict: EvidenceVerdict, manifest: Manifest, options: TextOptions): Painted {
  const { valid, kind, signers, batchIds, reason } = verdict
  if (!valid) return printLines([[['bad', 'INVALID'], `: this ${kind} proves nothing: ${reason}`]], options)
  const names = signers.map((signer) => manifest.signers[signer]?.name ?? '').join(', ')
  // State the epoch, because commands use the genesis numbering, and in a later epoch the same
  // index may belong to another signer.
  const ofEpoch = manifest.epoch > 0 ? ` of epoch ${manifest.epoch}` : ''
  const batches = batchIds.map((id) => shortId(id, 16)).join(' ')
  return printLines(
    [
      [['good', 'Valid'], `: ${kind}, by signer${signers.length === 1 ? '' : 's'} ${signerRanges(signers)}${ofEpoch}`],
      [['faint', 'who      '], names],
      [['faint', 'what     '], reason],
      ...(batches === '' ? [] : [[['faint', 'batches  '], batches] as const]),
    ],
    options,
  )
}
