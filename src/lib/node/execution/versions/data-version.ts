/** Decides whether an upgrade between keyed state machines calls `migrate` (UPGRADE-21). */
import type { DataFormat } from '../../../protocol/contract/machine-status.js'
import { hasPortableRules } from '../../../protocol/machines/state-machine-versions.js'

/** The data version of a file that states none. */
export const FIRST_DATA_VERSION = 1

/** `running` is undefined for a built-in state machine, and `name` is that of the next version. */
export function runsMigration(running: DataFormat | undefined, next: DataFormat, name: string): boolean {
  const isUpToDate = running !== undefined && next.version === (running.version ?? FIRST_DATA_VERSION)
  return next.hasMigration && !(isUpToDate && hasPortableRules(name))
}
