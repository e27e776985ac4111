/**
 * Reads certificate files, as signers serve them or `tx show --certificate` saves them, and
 * verifies them using only the manifest.
 *
 * The manifest suffices for a slow-path certificate. For a fast-path certificate, the arrival views
 * show whether every pair is decisive only if they all start at the same heights. Otherwise that
 * check needs the history between those heights.
 */
import { setBitsOf } from '../../base/bitmap.js'
import type { Crypto } from '../../base/bls/backend.js'
import { fromHex, type Id } from '../../base/bytes.js'
import { fromJson, quoted } from '../../base/codec.js'
import { MusigError } from '../../base/errors.js'
import { canBeUntimely } from '../../protocol/model/batch-time.js'
import {
  type Certificate,
  certificateCodec,
  certificateId,
  validateCertificate,
} from '../../protocol/model/certificate.js'
import type { History } from '../../protocol/model/dependency-key-log-interface.js'
import { isFence } from '../../protocol/model/dependency-keys.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import { isDecisivePair, isFast, scoreOf } from '../../protocol/model/ordering-score.js'
import { isSameValue } from '../../protocol/model/signed-statement-digests.js'
import { type Batch, decodeBatch, isSignedBatch, transactionId } from '../../protocol/model/transaction.js'
import { countedViews } from '../../protocol/model/vote-set.js'
import { countUntimely, fastValue, tallyOf, type Value, valueCodec } from '../../protocol/model/vote-tally.js'

/** The schema version of certificate documents. */
const SCHEMA = 1

/**
 * A certificate with the optional other contents of its file: the batch, the decided value, and
 * unverified claims about what it certifies.
 */
export interface CertificateFile {
  certificate: Certificate
  claims: { clusterId?: string; batchId?: string; certificateId?: string; keys?: string[] }
  batch: Uint8Array | undefined
  value: Value | undefined
  /** The unverified chain from the genesis manifest to the certificate's epoch. */
  reconfigurations?: unknown
}

/** The result of verifying a certificate. */
export interface CertificateVerdict {
  valid: boolean
  /** The signers whose signatures the certificate contains. */
  signers: number[]
  quorum: number
  /** The number of agreeing votes that a fast certificate needs. */
  fastQuorum: number
  distinctMessages: number
  batchId: Id
  certificateId: Id
  path: 'fast' | 'slow'
  ballot: number
  /**
   * Whether every pair is decisive, so that the votes alone decide the batch. Null on the slow
   * path, and if the certificate alone does not show it.
   */
  decisive: boolean | null
  /** The ordering score as a fraction of all signers, or null if unknown. */
  score: number | null
  /** On the slow path, the number of votes that were counted, if the decided value gives it. */
  votes?: number
  /** The batch's predecessors, or null if unknown. */
  predecessors: Id[] | null
  /** The ids of the batch's transactions, or null if the file does not contain the batch. */
  transactions: Id[] | null
  /** Set if the batch was decided as untimely, so that none of its transactions was applied. */
  untimely?: true
  /** Describes a check that was skipped because it needs more than the manifest. */
  note?: string
  reason?: string
}

/** Whether a JSON document looks like a certificate. */
export function isCertificateFile(json: unknown): boolean {
  if (typeof json !== 'object' || json === null) return false
  return 'certificate' in json || ('type' in json && (json.type === 'fast' || json.type === 'slow'))
}

/**
 * Reads a certificate, either bare or wrapped in a document. Throws `BAD_ENCODING` or `BAD_INPUT`
 * with the path of the malformed field.
 */
export function readCertificateFile(json: unknown, what: string): CertificateFile {
  if (!isCertificateFile(json))
    throw new MusigError('BAD_INPUT', `${what} is not a certificate: it has no “certificate” field`)
  const document = json as Record<string, unknown>
  if (!('certificate' in document)) {
    const { schema: _, ...bare } = document
    return { certificate: fromJson(certificateCodec, bare, what), claims: {}, batch: undefined, value: undefined }
  }
  const { schema = SCHEMA, keys, reconfigurations } = document
  if (schema !== SCHEMA)
    throw new MusigError(
      'BAD_INPUT',
      `${what}: schema ${quoted(schema)} is not supported; this version reads schema ${SCHEMA}`,
    )
  if (keys !== undefined && !isTextList(keys))
    throw new MusigError('BAD_INPUT', `${what}: keys is not a list of strings`)
  const hex = (name: string): { [name: string]: string } => {
    const value = document[name]
    if (value === undefined) return {}
    if (typeof value !== 'string') throw new MusigError('BAD_INPUT', `${what}: ${name} is not text`)
    return { [name]: value }
  }
  const { batch } = hex('batch')
  return {
    certificate: fromJson(certificateCodec, document['certificate'], `${what}: certificate`),
    claims: {
      ...hex('clusterId'),
      ...hex('batchId'),
      ...hex('certificateId'),
      ...(keys === undefined ? {} : { keys }),
    },
    batch: batch === undefined ? undefined : fromHex(batch, `${what}: batch`),
    value: document['value'] === undefined ? undefined : fromJson(valueCodec, document['value'], `${what}: value`),
    ...(reconfigurations !== undefined && { reconfigurations }),
  }
}

function isTextList(value: unknown): value is string[] {
  return Array.isArray(value) && value.every((item) => typeof item === 'string')
}

/**
 * Verifies a certificate. The caller must have verified the manifest's proofs of possession. Throws
 * `BAD_ENCODING` if the batch is malformed.
 */
export function verifyCertificate(crypto: Crypto, manifest: Manifest, file: CertificateFile): CertificateVerdict {
  const { certificate } = file
  const batch = file.batch && readBatch(manifest, file.batch)
  const bitmaps =
    certificate.type === 'fast' ? certificate.votes.entries.map(({ signers }) => signers) : [certificate.signers]
  const verdict: CertificateVerdict = {
    valid: false,
    signers: [...new Set(bitmaps.flatMap((bitmap) => setBitsOf(bitmap)))].sort((a, b) => a - b),
    quorum: manifest.quorum,
    fastQuorum: manifest.fastQuorum,
    distinctMessages: bitmaps.length,
    batchId: certificate.batchId,
    certificateId: certificateId(manifest, certificate),
    path: certificate.type,
    ballot: certificate.type === 'slow' ? certificate.ballot : 0,
    decisive: null,
    score: null,
    predecessors: certificate.type === 'slow' ? certificate.value.predecessors : null,
    transactions:
      batch && batch.id === certificate.batchId
        ? batch.transactions.map((tx) => transactionId(manifest.clusterId, tx))
        : null,
  }
  const error =
    validateClaims(manifest, file, verdict) ??
    validateBatch(crypto, manifest, batch, file) ??
    validateCertificate(crypto, manifest, certificate)
  if (error !== undefined) return { ...verdict, reason: error }
  return certificate.type === 'slow'
    ? slowVerdict(manifest, file, certificate, verdict)
    : fastVerdict(manifest, file, certificate, batch, verdict)
}

function readBatch({ clusterId }: Manifest, bytes: Uint8Array): Batch {
  try {
    return decodeBatch(clusterId, bytes)
  } catch (error) {
    if (error instanceof MusigError)
      throw new MusigError(error.code, `the batch in the document is malformed: ${error.message}`, { cause: error })
    throw error
  }
}

/**
 * Checks the document's claims against its certificate and the manifest. Returns the first
 * mismatch, or undefined if there is none.
 */
function validateClaims(
  { clusterId, epoch }: Manifest,
  { claims, certificate }: CertificateFile,
  verdict: CertificateVerdict,
): string | undefined {
  if (claims.clusterId !== undefined && claims.clusterId !== clusterId)
    return 'the certificate belongs to a different cluster than the manifest'
  if (certificate.epoch !== epoch)
    return `the certificate belongs to epoch ${certificate.epoch}, but the manifest to epoch ${epoch}; verify it with the manifest of epoch ${certificate.epoch}`
  if (claims.batchId !== undefined && claims.batchId !== verdict.batchId)
    return 'the certificate is for a different batch than the document states'
  if (claims.certificateId !== undefined && claims.certificateId !== verdict.certificateId)
    return 'the certificate’s id differs from the id in the document'
  return undefined
}

function validateBatch(
  { ed25519 }: Crypto,
  manifest: Manifest,
  batch: Batch | undefined,
  { certificate, claims }: CertificateFile,
): string | undefined {
  if (!batch) return undefined
  if (batch.id !== certificate.batchId) return 'the batch in the document is not the one that was certified'
  if (claims.keys && JSON.stringify(claims.keys) !== JSON.stringify(batch.keys))
    return 'the keys in the document differ from the keys of its batch'
  const linkKey = manifest.signers[batch.initiator]?.linkKey
  if (!linkKey || !isSignedBatch(ed25519, linkKey, batch)) return 'the batch is not signed by its root signer'
  return undefined
}

function slowVerdict(
  { clusterId, n }: Manifest,
  file: CertificateFile,
  certificate: Certificate & { type: 'slow' },
  verdict: CertificateVerdict,
): CertificateVerdict {
  const { value } = certificate
  if (file.value && !isSameValue(clusterId, file.value, value))
    return { ...verdict, reason: 'the value in the document is not the one that was certified' }
  const score = value.tallies ? scoreOf({ votes: value.tallies.m, base: value.base, inc: value.tallies.inc }) / n : null
  return {
    ...verdict,
    valid: true,
    score,
    ...(value.tallies && { votes: value.tallies.m }),
    ...(value.untimely && { untimely: true }),
  }
}

function fastVerdict(
  manifest: Manifest,
  file: CertificateFile,
  { votes }: Certificate & { type: 'fast' },
  batch: Batch | undefined,
  signed: CertificateVerdict,
): CertificateVerdict {
  const enough = manifest.fastQuorum > manifest.quorum ? 'a fast quorum' : 'a quorum'
  // The verdict on the timestamp needs no history. Without the batch, assume that it has one.
  const count = batch && !canBeUntimely(batch.keys) ? 0 : countUntimely(countedViews(votes))
  const isUntimely = count >= manifest.fastQuorum
  const verdict: CertificateVerdict = isUntimely ? { ...signed, untimely: true } : signed
  if (batch && !isDecisivePair(count, signed.signers.length, manifest.fastQuorum))
    return {
      ...signed,
      reason: `${enough} does not agree on the timestamp, so the votes alone do not decide the batch`,
    }
  if (file.value && (file.value.untimely ?? false) !== isUntimely)
    return { ...signed, reason: 'the value in the document does not follow from the votes' }
  if (!batch)
    return {
      ...verdict,
      valid: true,
      note: `not checked whether ${enough} agrees on every pair: that needs the batch, for its keys`,
    }
  if (isFence(batch.keys))
    return { ...verdict, reason: 'the batch is a version 2 reconfiguration, which votes alone never decide' }
  const [first] = votes.entries
  const behind = batch.keys.find((key) =>
    votes.entries.some(({ view }) => (view.heights.get(key) ?? 0) !== (first?.view.heights.get(key) ?? 0)),
  )
  if (behind !== undefined)
    return {
      ...verdict,
      valid: true,
      note: `not checked whether ${enough} agrees on every pair: the votes begin at different heights of ${behind}, so that needs the key’s history`,
    }
  const tally = tallyOf(batch.keys, countedViews(votes), atHeights(first?.view.heights ?? new Map()))
  if (!tally) return { ...verdict, reason: 'the heights of the votes are too far apart to count them together' }
  if ('behindOn' in tally)
    return {
      ...verdict,
      valid: true,
      note: `not checked whether ${enough} agrees on every pair: that needs the history of ${tally.behindOn.key}`,
    }
  const derived = { ...verdict, score: scoreOf(tally) / manifest.n, decisive: isFast(tally, manifest) }
  if (!derived.decisive && tally.base.size > 0)
    return {
      ...derived,
      decisive: null,
      valid: true,
      note: `not checked whether ${enough} agrees on every pair: a vote may list batches below its starting heights, so that needs the history`,
    }
  if (!derived.decisive)
    return { ...derived, reason: `${enough} does not agree on every pair, so the votes alone do not decide the batch` }
  const value = fastValue(tally, manifest)
  if (file.value && !isSameValue(manifest.clusterId, file.value, value))
    return { ...derived, reason: 'the value in the document does not follow from the votes' }
  return { ...derived, valid: true, predecessors: value.predecessors }
}

/**
 * Returns a stub history that knows only the heights of the keys. This suffices if all arrival
 * views start at those heights.
 */
function atHeights(heights: ReadonlyMap<string, number>): History {
  return {
    heightOf: (key) => heights.get(key) ?? 0,
    batchAt: () => undefined,
    isBelow: () => false,
    isBeforeEpoch: () => false,
  }
}
