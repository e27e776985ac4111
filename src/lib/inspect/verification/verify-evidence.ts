/**
 * Reads evidence files, as signers store them or as bare evidence, and verifies them using only the
 * genesis manifest or the manifest of their epoch.
 */

import type { Crypto } from '../../base/bls/backend.js'
import { type Id, toHex } from '../../base/bytes.js'
import { fromJson, quoted } from '../../base/codec.js'
import { getOrAdd } from '../../base/collections.js'
import { invariant, MusigError, present } from '../../base/errors.js'
import type { Painted, TextOptions } from '../../base/sanitize-output.js'
import { wrap } from '../../base/terminal-width.js'
import { type Evidence, type EvidenceKind, evidenceCodec, verifyEvidence } from '../../protocol/model/evidence.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import { isInvalidInAnySignerSet } from '../../protocol/model/prove-order-is-invalid.js'
import { followChain } from '../../protocol/model/reconfiguration-chain.js'
import { keyText, type SignerKey } from '../drawing/signer-keys.js'
import { listSigners, numbersAfter } from '../drawing/signer-numbers.js'
import { type Line, printLines, shortId } from '../drawing/terminal-formatting.js'
import { deriveManifest } from './derive-manifest.js'
import { signedStatements } from './signed-statements.js'

/** The schema version of evidence documents. */
const SCHEMA = 1
/** The reason why evidence is invalid under the manifest of another cluster. */
export const OTHER_CLUSTER = 'the evidence belongs to a different cluster than the manifest'

/** The result of verifying evidence. */
export interface EvidenceVerdict {
  valid: boolean
  /**
   * Present if the evidence cannot be judged without the manifest of its own epoch. `valid` is then
   * false, but that says nothing against the accused, nor against the holder of the evidence.
   */
  isUnchecked?: true
  kind: EvidenceKind
  /** The provably faulty signers, by index in the evidence's epoch. Empty unless it is valid. */
  signers: number[]
  batchIds: Id[]
  /** What the faulty signers did, or why the evidence is invalid or unchecked. */
  reason: string
}

/** A verdict with the evidence and the manifest that it is about. */
export interface JudgedEvidence {
  verdict: EvidenceVerdict
  evidence: Evidence
  manifest: Manifest
  /** The numbers of the manifest's signers, if it was derived from the genesis manifest. */
  numbers?: readonly number[] | undefined
  /** The epoch whose manifest an unchecked verdict needs. */
  missingEpoch?: number
}

/**
 * Verifies evidence under manifests that are known to have been in force. Some kinds of evidence do
 * not state their epoch, so each manifest is tried. If none is of the evidence's epoch, the verdict is
 * unchecked, because true evidence fails under the keys of another epoch too.
 */
function judgeUnder(crypto: Crypto, manifests: readonly Manifest[], json: unknown, what: string): JudgedEvidence {
  const decoded = new Map<Id, ReturnType<typeof readEvidence>>()
  const failures: JudgedEvidence[] = []
  for (const manifest of manifests) {
    const read = getOrAdd(decoded, manifest.clusterId, () => readEvidence(manifest.clusterId, json, what))
    const { evidence, clusterId = manifest.clusterId } = read
    const verdict =
      clusterId === manifest.clusterId ? verdictOn(crypto, manifest, evidence) : invalid(evidence, OTHER_CLUSTER)
    if (verdict.valid) return { verdict, evidence, manifest }
    failures.push({ verdict, evidence, manifest })
  }
  const [first] = failures
  invariant(first, 'there is a manifest')
  if (first.verdict.reason === OTHER_CLUSTER) return first
  const epoch = epochOfBatchIn(first.evidence) ?? epochNamedIn(json) ?? 0
  const own = failures.find(({ manifest }) => manifest.epoch === epoch)
  return own ?? unchecked(first, epoch, 'the manifest is neither the genesis manifest nor that of its epoch')
}

/**
 * Verifies evidence under the given manifests, whose proofs of possession the caller must have
 * verified. If the genesis manifest is given and that of the evidence's epoch is not, it derives the
 * latter from the chain of reconfigurations in the document. Throws `BAD_INPUT` or `BAD_ENCODING` if
 * the document is malformed.
 */
export function judgeEvidence(crypto: Crypto, given: readonly Manifest[], json: unknown, what: string): JudgedEvidence {
  const judged = judgeUnder(crypto, given, json, what)
  const { evidence, missingEpoch: epoch } = judged
  const genesis = given.find((manifest) => manifest.epoch === 0)
  if (epoch === undefined || !genesis) return judged
  const { reconfigurations = [] } = json as { reconfigurations?: unknown[] }
  const manifest = manifestAtEnd(crypto, genesis, reconfigurations, epoch)
  if (typeof manifest === 'string') return unchecked(judged, epoch, manifest)
  // The author of the file may have cut the chain short, or used a step that was never ordered. The
  // derived manifest can therefore make true evidence look false, and a correct ORDER look invalid.
  const verdict = verdictOn(crypto, manifest, evidence)
  if (!verdict.valid) return unchecked(judged, epoch, `under the manifest that its chain leads to, ${verdict.reason}`)
  if (dependsOnSignerSet({ evidence, manifest }))
    return unchecked(judged, epoch, 'the order could be correct in another signer set, which the file cannot rule out')
  return { verdict, evidence, manifest, numbers: numbersAfter(genesis, reconfigurations) }
}

/**
 * Like `judgeEvidence`, with the manifests of a cluster's folder, latest first. It also tries the
 * manifest that the epoch has if the signers have not changed. The folder may lack such a change, so
 * that manifest counts only for evidence that is valid in every signer set.
 */
export function judgeWithFolder(
  crypto: Crypto,
  saved: readonly Manifest[],
  json: unknown,
  what: string,
): JudgedEvidence {
  const judged = judgeEvidence(crypto, saved, json, what)
  const { evidence, missingEpoch } = judged
  const manifest = missingEpoch === undefined ? undefined : deriveManifest(saved.toReversed(), missingEpoch)
  if (!manifest) return judged
  const verdict = verdictOn(crypto, manifest, evidence)
  return verdict.valid && !dependsOnSignerSet({ evidence, manifest }) ? { verdict, evidence, manifest } : judged
}

/** Whether evidence that is valid under a manifest could accuse an honest signer of another signer set. */
export function dependsOnSignerSet({ evidence, manifest }: Pick<JudgedEvidence, 'evidence' | 'manifest'>): boolean {
  return evidence.type === 'false-order' && !isInvalidInAnySignerSet(manifest, evidence.batch, evidence.order)
}

/** Returns the manifest to which a chain leads, or the reason why the chain is invalid. */
export function manifestAtEnd(crypto: Crypto, genesis: Manifest, chain: unknown, epoch: number): Manifest | string {
  try {
    return followChain(crypto, genesis, chain, epoch)
  } catch (error) {
    if (error instanceof MusigError && error.code !== 'INTERNAL') return error.message
    throw error
  }
}

function verdictOn(crypto: Crypto, manifest: Manifest, evidence: Evidence): EvidenceVerdict {
  const result = verifyEvidence(crypto, manifest, evidence)
  if (result.type === 'fault') return invalid(evidence, result.fault)
  const { signers, batchIds, text } = result
  return { valid: true, kind: evidence.type, signers, batchIds, reason: text }
}

function invalid({ type }: Evidence, reason: string): EvidenceVerdict {
  return { valid: false, kind: type, signers: [], batchIds: [], reason }
}

function unchecked({ evidence, manifest }: JudgedEvidence, missingEpoch: number, problem: string): JudgedEvidence {
  const verdict = invalid(evidence, `${problem}; try the manifest of epoch ${missingEpoch}`)
  return { verdict: { ...verdict, isUnchecked: true }, evidence, manifest, missingEpoch }
}

function epochOfBatchIn(evidence: Evidence): number | undefined {
  if (evidence.type === 'false-order') return evidence.batch.epoch
  if (evidence.type === 'incoherent-votes') return evidence.first.batch.epoch
  return evidence.type === 'double-batch' ? evidence.first.epoch : undefined
}

function epochNamedIn(json: unknown): number | undefined {
  const { epoch } = (json ?? {}) as { epoch?: unknown }
  return typeof epoch === 'number' && Number.isInteger(epoch) && epoch >= 0 && epoch < 2 ** 32 ? epoch : undefined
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

/** Returns the keys of the faulty signers. Without `numbers`, a signer's index stands for its number. */
export function faultyKeysOf({ verdict, manifest, numbers }: JudgedEvidence): SignerKey[] {
  return verdict.signers.map((index) => {
    const { name, publicKey } = present(manifest.signers[index], 'a faulty signer')
    return { signer: numbers?.[index] ?? index, name, publicKey: toHex(publicKey) }
  })
}

/** Describes what the evidence proves, or why it is invalid or unchecked. */
export function evidenceText(judged: JudgedEvidence, options: TextOptions): Painted {
  const { verdict, evidence, manifest, numbers } = judged
  const { valid, isUnchecked, kind, signers, batchIds, reason } = verdict
  if (!valid) {
    const word = isUnchecked ? (['warn', 'UNCHECKED'] as const) : (['bad', 'INVALID'] as const)
    const text = `this ${kind} ${isUnchecked ? 'blames nobody so far' : 'proves nothing'}: ${reason}`
    const [first = '', ...rest] = wrap(text, Math.max(20, options.width - `${word[1]}: `.length))
    return printLines([[word, `: ${first}`], ...rest.map((line) => [line])], options)
  }
  const rows = [
    ['who', faultyKeysOf(judged).map(keyText).join('; ')],
    ['what', reason],
    ...signers
      .slice(0, 1)
      .flatMap((signer) => signedStatements(evidence, signer).map((text) => ['signed', text] as const)),
    ['batches', batchIds.map((id) => shortId(id, 16)).join(' ')],
    ['epoch', manifest.epoch > 0 ? String(manifest.epoch) : ''],
  ] as const
  return printLines(
    [
      [
        ['good', 'Valid'],
        `: ${kind}, by signer${signers.length === 1 ? '' : 's'} ${listSigners(signers, manifest, numbers)}`,
      ],
      ...rows
        .filter(([, text]) => text !== '')
        .flatMap(([label, text]) =>
          wrap(text, Math.max(20, options.width - 9)).map(
            (line, i): Line => [['faint', (i === 0 ? label : '').padEnd(9)], line],
          ),
        ),
    ],
    options,
  )
}
