/**
 * The head of a history: an epoch, with the digests of the order and of the state at its end
 * (reference/history-files.md, *The head*). A closing certificate binds neither digest, so without
 * a head, the retired keys of an epoch could give its batches another order.
 */
import type { Id } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import { excerpt } from '../../base/normalize-user-input.js'

export interface HistoryHead {
  epoch: number
  orderDigest: Id
  stateDigest: Id
}

const HEAD_PATTERN = /^(\d{1,10}):([0-9a-f]{64}):([0-9a-f]{64})$/

export function formatHead({ epoch, orderDigest, stateDigest }: HistoryHead): string {
  return `${epoch}:${orderDigest}:${stateDigest}`
}

/** Returns undefined if the value is not a head. */
export function parseHead(text: unknown): HistoryHead | undefined {
  const [, epoch, orderDigest, stateDigest] = (typeof text === 'string' && HEAD_PATTERN.exec(text)) || []
  return orderDigest && stateDigest ? { epoch: Number(epoch), orderDigest, stateDigest } : undefined
}

/** Reads a head that a person has copied, perhaps over several lines. Throws `BAD_INPUT`. */
export function requireHead(typed: string): HistoryHead {
  const head = parseHead(String(typed).replace(/\s/g, '').toLowerCase())
  if (head) return head
  throw new MusigError(
    'BAD_INPUT',
    `“${excerpt(String(typed))}” is not a head; give the whole text EPOCH:ORDER:STATE that “musig cluster status” shows`,
  )
}
