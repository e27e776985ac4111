/** Serves `GET /api/reconfigurations` (protocol/epochs.md, *The chain for clients*). */

import { MusigError } from '../../../base/errors.js'
import type { ReconfigurationsResponse } from '../../../protocol/contract/signer-set.js'
import type { Epochs } from '../../../protocol/core/journal/epochs.js'
import type { Journal } from '../../../protocol/core/journal/journal.js'
import { chainBetween } from '../../../protocol/model/reconfiguration-chain.js'
import { wholeNumber } from '../url-parameters.js'

/** Returns the chain between the epochs that the parameters `after` and `until` name. */
export function listReconfigurations(epochs: Epochs, url: URL): ReconfigurationsResponse {
  const after = wholeNumber(url, 'after', 0, Number.POSITIVE_INFINITY)
  const until = wholeNumber(url, 'until', Math.max(after, epochs.manifest.epoch), Number.POSITIVE_INFINITY)
  if (until < after) throw new MusigError('BAD_INPUT', `until=${until} is before after=${after}; swap the two epochs`)
  return { epoch: until, reconfigurations: chainBetween(epochs, after, until) }
}

/** Returns the requested chain, with the offset of the key logs if it ends in the current epoch. */
export function reconfigurationsResponse(journal: Journal, url: URL): ReconfigurationsResponse {
  const chain = listReconfigurations(journal.epochs, url)
  const isCurrent = chain.epoch === journal.manifest.epoch && journal.closingReconfiguration === undefined
  return isCurrent ? { ...chain, heightOffset: journal.logs.acrossRestarts.offset } : chain
}
