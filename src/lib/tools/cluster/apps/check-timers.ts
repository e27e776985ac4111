/** Refuses a migration that would leave the arguments of a pending timer in an old unit. */
import { dueConversions } from '../../../app/machine/layout-changes.js'
import { explainUnmigratedTimer } from '../../../app/machine/timer-migrations.js'
import { MusigError } from '../../../base/errors.js'
import { exportsFunction } from '../../../node/execution/keyed/keyed-migration.js'
import type { MachineCode } from '../../../node/execution/machine-code.js'
import type { StoredEntry } from '../../../protocol/machines/keyed-state-machine.js'
import { isTimerKey, timerIn } from '../../../protocol/machines/timers.js'
import { AppFile, type StartMachine } from './app-file.js'

type Groups = AsyncIterable<readonly StoredEntry[]>

/**
 * Passes on a state that the code will migrate, and throws `BAD_INPUT`. A migration gets timers only if the file
 * exports `migrateTimer`, which then makes this check itself.
 */
export async function* checkingTimers(code: MachineCode, groups: Groups, start?: StartMachine): Groups {
  const app = await AppFile.open(code, start)
  app?.close()
  // A file that was bundled with release 0.10.0 or earlier has no means to migrate a timer.
  if (!app?.layout.migratedTimers) return yield* groups
  const conversions = dueConversions(app.layout)
  if (conversions.length === 0 || (await exportsFunction(code, 'migrateTimer'))) return yield* groups
  if (conversions.some(({ table }) => isTimerKey(table)))
    throw new MusigError(
      'BAD_INPUT',
      `the migration of a timer would not run; export migrateTimer from the result of defineApp in ${code.file}`,
    )
  for await (const group of groups) {
    for (const entry of group) {
      const timer = timerIn(...entry)
      const problem = timer && explainUnmigratedTimer(timer, app.layout)
      if (problem) throw new MusigError('BAD_INPUT', problem)
    }
    yield group
  }
}
