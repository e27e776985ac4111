/** Warns an operator of the timers and grants that an upgrade would end. */

import { introducesGrants } from '../../../node/execution/versions/migrate-grants.js'
import type { TimerRehearsal } from '../../../node/execution/versions/rehearse-timers.js'
import { GRANTS_PREFIX } from '../../../protocol/machines/grants.js'
import { hasGrants } from '../../../protocol/machines/state-machine-versions.js'
import { countOfTimers, describeMissingHandler } from '../describe-timers.js'
import type { Rehearsal } from './rehearse-machine-step.js'

export function timerWarnings({ pending, tried, hasHandler, failed }: TimerRehearsal, file: string): string[] {
  if (!hasHandler) return [describeMissingHandler(file, countOfTimers(pending))]
  const failing = `${countOfTimers(failed.count)} would fail and be lost; correct onTimer, or export migrateTimer and raise dataVersion (docs/building/without-the-library.md#timers)`
  const untried = `the rehearsal ran out of time, and left ${countOfTimers(pending - tried)} untried`
  return [...(failed.count > 0 ? [failing] : []), ...(tried < pending ? [untried] : [])]
}

/** `migrateTimer` can cancel timers, and outside the sandbox, `migrate` can drop them like any value. */
export function removedTimerWarnings({ migration, timers, timersBefore }: Rehearsal): string[] {
  const left = timers?.pending ?? 0
  if (!migration || left >= timersBefore) return []
  return [`the migration leaves ${left} of ${countOfTimers(timersBefore)}; check that it should cancel the others`]
}

/** Without a rehearsal, it is unknown whether the state has such values. */
export function grantWarnings(running: string, next: string, rehearsal: Rehearsal | null): string[] {
  if (rehearsal?.grantsKeys === 0) return []
  const values = `${rehearsal ? `the values (${rehearsal.grantsKeys})` : 'any values'} under ${GRANTS_PREFIX}*`
  if (introducesGrants(running, next))
    return [
      `the upgrade removes ${values}, which would otherwise become grants although clients may have written them; if you need them, move them to other keys first`,
    ]
  if (hasGrants(running) && !hasGrants(next))
    return [`${values} will no longer be grants, because the new version is not sandboxed, so users will read nothing`]
  return []
}
