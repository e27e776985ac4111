/**
 * Converts between responses to a coordinator and their sums, and adds up sums
 * (protocol/recovery.md, *Large clusters*).
 */
import { type Bitmap, unionOf } from '../../../base/bitmap.js'
import type { Bls } from '../../../base/bls/backend.js'
import { type Id, toHex } from '../../../base/bytes.js'
import { toCbor } from '../../../base/codec.js'
import type { Manifest } from '../../model/manifest.js'
import type { MessageOf, SignedPromise } from '../../model/message.js'
import { LIMITS } from '../../model/protocol-limits.js'
import { type ResponseSum, responseSumCodec, TREE_BALLOT } from '../../model/response-sums.js'
import { valueDigest, voteDigest } from '../../model/signed-statement-digests.js'

/** A message that a signer sends to the coordinator of a ballot. */
export type Response = MessageOf<ResponseSum['type']>

/** Returns the response of these signers as a sum, or undefined if a sum cannot express it. */
export function sumOf(response: Response, signers: Bitmap): ResponseSum | undefined {
  if (response.type === 'timeout') return { type: 'timeout', signers, signature: response.signature }
  if (response.type !== 'promise') {
    const { type, accepts } = response
    return accepts ? { type, signers, signature: accepts.signature, valueDigest: accepts.valueDigest } : undefined
  }
  const { view, voteSignature, signature, blockers, restated, value, accepted: named, endorsements } = response.promise
  const accepted = named && value && { ballot: named.ballot, value }
  if (blockers.length > 0 || restated || endorsements) return undefined
  return { type: 'promise', signers, signature, view, voteSignature, accepted }
}

/** Returns the response for which a sum stands, with the summed signatures. */
export function responseOf(manifest: Manifest, batchId: Id, sum: ResponseSum): Response {
  const { signers, signature } = sum
  const ballot = TREE_BALLOT
  if (sum.type === 'timeout') return { type: 'timeout', batchId, ballot, signature }
  if (sum.type === 'promise') return { type: 'promise', batchId, ballot, promise: promiseOf(manifest, batchId, sum) }
  return { type: sum.type, batchId, ballot, accepts: { ballot, valueDigest: sum.valueDigest, signers, signature } }
}

/** Returns the promise for which a sum stands, with the summed signatures. */
export function promiseOf(
  manifest: Manifest,
  batchId: Id,
  { view, voteSignature, accepted, signature }: Extract<ResponseSum, { type: 'promise' }>,
): SignedPromise {
  return {
    voteDigest: toHex(voteDigest(manifest, batchId, view)),
    accepted: accepted && { ballot: accepted.ballot, valueDigest: valueDigest(manifest.clusterId, accepted.value) },
    blockers: [],
    view,
    voteSignature,
    value: accepted?.value ?? null,
    backings: [],
    certificate: null,
    signature,
  }
}

/** Whether a sum is so small that the most sums of one message always fit into it. */
export function isSmall(sum: ResponseSum): boolean {
  return toCbor(responseSumCodec, sum).length <= LIMITS.sumBytes
}

/**
 * Adds up the sums that have equal content. Their signers must be disjoint. Content with a
 * malformed signature is left out.
 */
export function addUp(bls: Bls, sums: readonly ResponseSum[]): ResponseSum[] {
  const groups = new Map<string, [ResponseSum, ...ResponseSum[]]>()
  for (const sum of sums) {
    const content = contentOf(sum)
    if (groups.has(content)) groups.get(content)?.push(sum)
    else groups.set(content, [sum])
  }
  return [...groups.values()].flatMap((group): ResponseSum[] => {
    const [first] = group
    const signers = group.map((sum) => sum.signers).reduce(unionOf)
    const signature = bls.aggregate(group.map((sum) => sum.signature))
    if (!signature) return []
    if (first.type !== 'promise') return [{ ...first, signers, signature }]
    const voteSignature = bls.aggregate(group.flatMap((sum) => (sum.type === 'promise' ? [sum.voteSignature] : [])))
    return voteSignature ? [{ ...first, signers, signature, voteSignature }] : []
  })
}

const BLANK = { signers: new Uint8Array(1), signature: new Uint8Array(96), voteSignature: new Uint8Array(96) }

function contentOf(sum: ResponseSum): string {
  return toHex(toCbor(responseSumCodec, { ...sum, ...BLANK }))
}
