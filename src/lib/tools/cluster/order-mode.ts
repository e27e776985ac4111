/** Chooses how a new cluster orders transactions (protocol/fair-order.md). */
import { MusigError } from '../../base/errors.js'
import type { Manifest } from '../../protocol/model/manifest.js'

/** How a cluster orders transactions. */
export type OrderMode = 'default' | 'fair'

/** Returns the mode of a cluster. The manifest of a default cluster has no field for it. */
export function orderModeOf({ order }: Pick<Manifest, 'order'>): OrderMode {
  return order ?? 'default'
}

/**
 * Returns the field `order` of a new manifest. `timeBoundMs` is the bound that the manifest gets.
 * Throws `BAD_INPUT` if fair order is chosen without a time bound.
 */
export function orderField(
  chosen: { order?: OrderMode | undefined },
  { timeBoundMs }: Pick<Manifest, 'timeBoundMs'>,
): Pick<Manifest, 'order'> {
  if (chosen.order !== 'fair') return {}
  if (timeBoundMs !== undefined) return { order: 'fair' }
  throw new MusigError(
    'BAD_INPUT',
    '--order fair needs a time bound, because it compares arrival times; leave out --time-bound off',
  )
}
