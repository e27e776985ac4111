/**
 * Converts a node's executed watermark (`protocol/model/executed-batches-watermark.ts`) to and from the
 * text that the API uses as a session token.
 */
import { MusigError } from '../../base/errors.js'
import { excerpt } from '../../base/normalize-user-input.js'
import { areValidBounds, ExecutedWatermark, MAX_GAPS } from '../model/executed-batches-watermark.js'
import { LIMITS } from '../model/protocol-limits.js'
import { API_LIMITS } from './api-constants.js'

/**
 * Formats a watermark using only characters that need no escaping in URLs and headers. If the text
 * would not fit into a header, it covers the oldest gaps (protocol/reads.md, READ-20).
 */
export function formatWatermark({ epoch, bounds }: ExecutedWatermark): string {
  for (let gaps = MAX_GAPS; ; gaps >>= 1) {
    const text = `${epoch}-${bounds.map((numbers) => numbers.slice(-2 * gaps - 1).join('.')).join('_')}`
    if (text.length <= API_LIMITS.reachedBytes || gaps === 0) return text
  }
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
