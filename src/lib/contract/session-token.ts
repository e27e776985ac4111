/**
 * Converts a node's executed watermark (`core/model/executed-batches-watermark.ts`) to and from the
 * text that the API uses as a session token.
 */
import { MusigError } from '../base/errors.js'
import { excerpt } from '../base/normalize-user-input.js'
import { areValidBounds, ExecutedWatermark } from '../core/model/executed-batches-watermark.js'
import { LIMITS } from '../core/model/protocol-limits.js'

/** Formats a watermark using only characters that need no escaping in URLs and headers. */
export function formatWatermark({ epoch, bounds }: ExecutedWatermark): string {
  return `${epoch}-${bounds.map((numbers) => numbers.join('.')).join('_')}`
}

/**
 * Parses the output of `formatWatermark`, or the watermark in a cursor. Throws `BAD_INPUT` if the
 * text is neither.
 */
export function parseWatermark(written: string): ExecutedWatermark {
  const [, epoch, rest = ''] = /^(\d{1,10})-([\d._]*)(?:~[\da-f.~]*)?$/.exec(written) ?? []
  const bounds = rest === '' ? [] : rest.split('_').map((one) => one.split('.').map(Number))
  if (epoch === undefined || bounds.length > LIMITS.signers || !bounds.every(areValidBounds))
    throw new MusigError(
      'BAD_INPUT',
      `“${excerpt(written)}” is not a valid session token: use the value of the Musig-Reached header of an earlier response`,
    )
  return new ExecutedWatermark(Number(epoch), bounds)
}

/**
 * Whether `a` has a later epoch than `b`, or a higher sequence number of some signer. Gaps are
 * ignored, because nodes that executed the same batches may differ in the gaps that they remember.
 */
export function isAhead(a: ExecutedWatermark, b: ExecutedWatermark): boolean {
  if (a.epoch !== b.epoch) return a.epoch > b.epoch
  return a.bounds.some((bounds, signer) => (bounds.at(-1) ?? 0) > (b.boundsOf(signer).at(-1) ?? 0))
}
