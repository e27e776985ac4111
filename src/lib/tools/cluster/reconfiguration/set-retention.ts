/** Gives a local cluster a retention period, or changes it (protocol/retention.md). */
import { retentionStep } from './build-proposal.js'
import { type LocalResult, withReconfiguration } from './local-reconfiguration.js'
import type { ReconfigurationOptions } from './submit-reconfiguration.js'

/** Throws `BAD_INPUT` if `seconds` is 0 or the current period, and the errors of `evictSigner`. */
export function setRetention(
  home: string,
  cluster: string,
  seconds: number,
  options: ReconfigurationOptions,
): Promise<LocalResult> {
  return withReconfiguration(home, cluster, options, (reconfiguration) =>
    reconfiguration.apply(retentionStep(reconfiguration.manifest, seconds)),
  )
}
