/**
 * Reads certificates from files, as signers give them or `tx show --certificate` saves them, and
 * judges them with the manifest alone. That is enough for a slow certificate. For a fast one,
 * whether every pair is decisive follows from its views only if all begin at the same heights;
 * otherwise the history between these heights is needed.
 */
import { membersOf } from '../base/bitmap.js'
import { fromHex, type Id } from '../base/bytes.js'
import { fromJson, quoted } from '../base/codec.js'
import { MusigError } from '../base/errors.js'
import type { Crypto } from '../bls/backend.js'
import { type Certificate, certificateCodec, certificateFault, certificateId } from '../core/model/certificate.js'
import { isFast, scoreOf } from '../core/model/counts.js'
import type { History } from '../core/model/history.js'
import type { Manifest } from '../core/model/manifest.js'
import { isSameValue } from '../core/model/statement.js'
import { fastValue, tallyOf, type Value, valueCodec } from '../core/model/tally.js'
import { type Batch, decodeBatch, isSignedBatch, transactionId } from '../core/model/transaction.js'
import { countedViews } from '../core/model/vote-set.js'

/** The version of the documents. */
const SCHEMA = 1

/**
 * A certificate with what the file contains besides: the batch, and claims about what it commits.
 */
export interface CertificateFile {
  certificate: Certificate
  claims: { clusterId?: string; batchId?: string; certificateId?: string; keys?: string[] }
  batch: Uint8Array | undefined
  value: Value | undefined
}

/** The verdict on a certificate. */
export interface CertificateVerdict {
  valid: boolean
  /** The signers whose signatures are in it. */
  signers: number[]
  quorum: number
  distinctMessages: number
  batchId: Id
  certificateId: Id
  path: 'fast' | 'slow'
  ballot: number
  /**
   * Whether every pair is decisive, so that the votes are the decision. Null on the slow path, and
   * if the certificate alone does not show it.
   */
  decisive: boolean | null
  /** A share of all signers; null if unknown. */
  score: number | null
  /** The batches before this one; null if unknown. */
  predecessors: Id[] | null
  /** The transactions of the batch; null if the file does not contain it. */
  transactions: Id[] | null
  /** What cannot be judged with the manifest alone. */
  note?: string
  reason?: string
}

/** Whether a JSON document looks like a certificate. */
export function isCertificateFile(json: unknown): boolean {
  if (typeof json !== 'object' || json === null) return false
  return 'certificate' in json || ('type' in json && (json.type === 'fast' || json.type === 'slow'))
}

/**
 * Reads a certificate, alone or in a document. Errors: `BAD_ENCODING`, `BAD_INPUT` with the place.
 */
export function readCertificateFile(json: unknown, what: string): CertificateFile {
  if (!isCertificateFile(json))
    throw new MusigError('BAD_INPUT', `${what} is no certificate: there is no “certificate” in it`)
  const document = json as Record<string, unknown>
  if (!('certificate' in document)) {
    const { schema: _, ...bare } = document
    return { certificate: fromJson(certificateCodec, bare, what), claims: {}, batch: undefined, value: undefined }
  }
  const { schema = SCHEMA, keys } = document
  if (schema !== SCHEMA)
    throw new MusigError('BAD_INPUT', `${what}: schema ${quoted(schema)} is not ${SCHEMA}, the version that is known`)
  if (keys !== undefined && !isTextList(keys)) throw new MusigError('BAD_INPUT', `${what}: keys is no list of text`)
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
  }
}

function isTextList(value: unknown): value is string[] {
  return Array.isArray(value) && value.every((item) => typeof item === 'string')
}

/**
 * Judges a certificate. `manifest`: with checked proofs. Errors: `BAD_ENCODING` if the batch is
 * malformed.
 */
export function verifyCertificate(crypto: Crypto, manifest: Manifest, file: CertificateFile): CertificateVerdict {
  const { certificate } = file
  const batch = file.batch && readBatch(manifest, file.batch)
  const bitmaps =
    certificate.type === 'fast' ? certificate.votes.entries.map(({ signers }) => signers) : [certificate.signers]
  const verdict: CertificateVerdict = {
    valid: false,
    signers: [...new Set(bitmaps.flatMap((bitmap) => membersOf(bitmap)))].sort((a, b) => a - b),
    quorum: manifest.quorum,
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
  const fault =
    claimFault(manifest, file, verdict) ??
    batchFault(crypto, manifest, batch, file) ??
    certificateFault(crypto, manifest, certificate)
  if (fault !== undefined) return { ...verdict, reason: fault }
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

/** A claim of the document that its certificate contradicts. */
function claimFault(
  { clusterId, epoch }: Manifest,
  { claims, certificate }: CertificateFile,
  verdict: CertificateVerdict,
): string | undefined {
  if (claims.clusterId !== undefined && claims.clusterId !== clusterId)
    return 'it is of another cluster than the manifest'
  if (certificate.epoch !== epoch)
    return `it is of epoch ${certificate.epoch}, and the manifest of epoch ${epoch}: check it with that of its own epoch`
  if (claims.batchId !== undefined && claims.batchId !== verdict.batchId)
    return 'it is of another batch than the document says'
  if (claims.certificateId !== undefined && claims.certificateId !== verdict.certificateId)
    return 'its id is not the one in the document'
  return undefined
}

function batchFault(
  { ed25519 }: Crypto,
  manifest: Manifest,
  batch: Batch | undefined,
  { certificate, claims }: CertificateFile,
): string | undefined {
  if (!batch) return undefined
  if (batch.id !== certificate.batchId) return 'the batch in the document is not the one that was certified'
  if (claims.keys && JSON.stringify(claims.keys) !== JSON.stringify(batch.keys))
    return 'its keys are not those of the batch in the document'
  const linkKey = manifest.signers[batch.initiator]?.linkKey
  if (!linkKey || !isSignedBatch(ed25519, linkKey, batch)) return 'the batch is not signed by its initiator'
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
  return { ...verdict, valid: true, score }
}

function fastVerdict(
  manifest: Manifest,
  file: CertificateFile,
  { votes }: Certificate & { type: 'fast' },
  batch: Batch | undefined,
  verdict: CertificateVerdict,
): CertificateVerdict {
  if (!batch)
    return {
      ...verdict,
      valid: true,
      note: 'whether a quorum agrees on every pair was not derived: that needs the batch, for its keys',
    }
  const [first] = votes.entries
  const behind = batch.keys.find((key) =>
    votes.entries.some(({ view }) => (view.heights.get(key) ?? 0) !== (first?.view.heights.get(key) ?? 0)),
  )
  if (behind !== undefined)
    return {
      ...verdict,
      valid: true,
      note: `whether a quorum agrees on every pair was not derived: the votes begin at different heights of ${behind}, so that needs its history`,
    }
  const tally = tallyOf(batch.keys, countedViews(votes), atHeights(first?.view.heights ?? new Map()))
  if (!tally) return { ...verdict, reason: 'the votes lie too far apart to count together' }
  if ('behindOn' in tally)
    return {
      ...verdict,
      valid: true,
      note: `whether a quorum agrees on every pair was not derived: that needs the history of ${tally.behindOn.key}`,
    }
  const derived = { ...verdict, score: scoreOf(tally) / manifest.n, decisive: isFast(tally, manifest) }
  if (!derived.decisive && tally.base.size > 0)
    return {
      ...derived,
      decisive: null,
      valid: true,
      note: 'whether a quorum agrees on every pair was not derived: a vote may name what lies below the heights, so that needs the history',
    }
  if (!derived.decisive)
    return { ...derived, reason: 'a quorum does not agree on every pair: the votes decide nothing by themselves' }
  const value = fastValue(tally, manifest)
  if (file.value && !isSameValue(manifest.clusterId, file.value, value))
    return { ...derived, reason: 'the value in the document does not follow from the votes' }
  return { ...derived, valid: true, predecessors: value.predecessors }
}

/** A history of which only the heights are known, which is enough if all views begin at them. */
function atHeights(heights: ReadonlyMap<string, number>): History {
  return {
    heightOf: (key) => heights.get(key) ?? 0,
    batchAt: () => undefined,
    isBelow: () => false,
    isBeforeEpoch: () => false,
  }
}
