/**
 * Finds content that no honest coordinator puts into an ORDER message (protocol/ballot-0.md,
 * ACCEPT-13). A signer has to store and show each ORDER that it accepts, so it accepts none with
 * such content. A justification is not checked in this way, because its ORDER may have been
 * accepted by a release without the rule.
 */
import { countSigners } from '../../base/bitmap.js'
import { toCbor } from '../../base/codec.js'
import { coversOnlyKeys } from './arrival-view.js'
import { isTimestampChecked } from './batch-time.js'
import { type Order, orderCodec, stripOrder } from './certificate.js'
import { maxOrderBytes } from './cluster-size-limits.js'
import type { Manifest } from './manifest.js'
import { forcedValue } from './promise-validation.js'
import { LIMITS } from './protocol-limits.js'
import { valueDigest } from './signed-statement-digests.js'
import type { BatchSummary } from './transaction.js'
import { valueCodec } from './vote-tally.js'

/** Describes the padding of an ORDER message, or returns undefined if it has none. */
export function findPadding(manifest: Manifest, { id, keys }: BatchSummary, order: Order): string | undefined {
  const { proof } = order
  // Byzantine promises can force such a value, whose batch would be both executed and untimely (TIME-5).
  if (order.value.untimely && !isTimestampChecked(manifest, keys)) return 'a verdict on a timestamp that is not checked'
  const voted = (proof.type === 'votes' ? proof : proof.promises).votes.entries.map(({ view }) => view)
  const restated = proof.type === 'votes' ? [] : proof.promises.statements.flatMap((one) => one.restated ?? [])
  for (const view of [...voted, ...restated]) {
    if (view.pending.includes(id)) return 'a vote that lists the batch itself'
    if (!coversOnlyKeys(keys, view.heights)) return 'a vote with a height for a key that the batch does not have'
  }
  if (proof.type === 'promises') {
    const { statements, values, certificate, base } = proof.promises
    const reported = new Set(statements.map(({ accepted }) => accepted?.valueDigest))
    if (!values.every((value) => reported.delete(valueDigest(manifest.clusterId, value))))
      return 'a value that is repeated, or that no promise reports'
    // A stored ORDER of release 0.3.0 or earlier has every reported value, so small ones are no padding.
    const forced = forcedValue({ manifest }, proof.promises, countSigners(statements))
    const unusedBytes = values.reduce(
      (sum, value) => sum + (value === forced ? 0 : toCbor(valueCodec, value).length),
      0,
    )
    if (unusedBytes > LIMITS.backingBytes) return `more than ${LIMITS.backingBytes} bytes of values that are not forced`
    if (base && !coversOnlyKeys(keys, base)) return 'a base with a height for a key that the batch does not have'
    if (certificate && manifest.deltaMs === 0) return 'a certificate without the synchrony guard'
  }
  const maxBytes = maxOrderBytes(manifest.n)
  return toCbor(orderCodec, stripOrder(order)).length > maxBytes ? `more than ${maxBytes} bytes` : undefined
}
