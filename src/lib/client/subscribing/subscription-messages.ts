/**
 * Parses the messages of a subscription (api.md, *Subscriptions*). The form of every field that
 * verification uses is checked here; whether a field is true is checked later.
 */
import type { Id } from '../../base/bytes.js'
import { fromJson, id, list, object, rejectValue, uint } from '../../base/codec.js'
import { MusigError } from '../../base/errors.js'
import { parseJson } from '../../base/json-depth.js'
import { type Cursor, readCursor } from '../../protocol/contract/cursor.js'
import type { EndOfBatch } from '../../protocol/contract/proofs.js'
import { LIMITS } from '../../protocol/model/protocol-limits.js'
import type { Endpoint } from '../connections/endpoints.js'
import { type ClientResult, readResult, type Verification } from '../verifying/verify-results.js'

/** An executed transaction, as a node describes it. */
export type StreamedResult = ClientResult & { batchId: Id; index: number }

/** A message has a result, ends a batch that has a proof, or only reports a cursor. */
export interface StreamMessage {
  result?: StreamedResult
  end?: Pick<EndOfBatch, 'batch' | 'repeated'> & { proof: unknown }
  /** The cursor that the node claims for the subscriber after this message. */
  claim: Cursor | undefined
}

const indexCodec = uint(LIMITS.transactionsPerBatch)
const placeCodec = object({ txId: id, batchId: id, index: indexCodec })
const repeatedCodec = list(object({ index: indexCodec, txId: id }), LIMITS.transactionsPerBatch)
const batchCodec = object({
  batchId: id,
  epoch: uint(2 ** 32),
  initiator: uint(LIMITS.signers),
  sequence: uint(),
  receipts: indexCodec,
})

/** Throws a `MusigError` if no honest node sends this message. */
export function readStreamMessage(verification: Verification, sender: Endpoint, text: string): StreamMessage {
  const { reached, history, batch, repeated, proof, resultVerified: _, ...fields } = parseObject(text)
  if (reached !== undefined && (typeof reached !== 'string' || typeof (history ?? '') !== 'string'))
    rejectValue('reached', 'not a cursor')
  const claim = reached === undefined ? undefined : readCursor(`${reached}~${history ?? ''}`)
  claim?.partial.clear()
  if (fields.txId !== undefined) return { result: readStreamedResult(verification, sender, fields), claim }
  if (batch === undefined) return claim ? { claim } : rejectValue('message', 'neither a transaction nor a cursor')
  const { batchId, epoch, initiator, sequence, receipts } = (batch ?? {}) as Record<string, unknown>
  const end = {
    batch: fromJson(batchCodec, { batchId, epoch, initiator, sequence, receipts }, 'batch'),
    repeated: fromJson(repeatedCodec, repeated, 'repeated'),
    proof: proof ?? null,
  }
  return { end, claim }
}

function readStreamedResult(verification: Verification, sender: Endpoint, fields: object): StreamedResult {
  const result = readResult(verification, sender, fields, '')
  const { txId, batchId, index, status, receipt } = result
  fromJson(placeCodec, { txId, batchId, index }, 'result')
  if (status !== 'executed' || receipt === null) rejectValue('result', 'not executed')
  return result as StreamedResult
}

function parseObject(text: string): Record<string, unknown> {
  try {
    const parsed: unknown = parseJson(text)
    if (isObject(parsed)) return parsed
  } catch {
    // The error below also describes text that is not JSON.
  }
  throw new MusigError('BAD_ENCODING', 'a message is not a JSON object')
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

/** Returns the dependency keys of a result. */
export function keysOf({ position }: StreamedResult): string[] {
  return Object.keys(position)
}
