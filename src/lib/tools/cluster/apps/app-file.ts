/** Asks a file that was built with `musig-paxos/app` how it stores its rows. */
import { ENTRIES_PATH, IS_INITIAL_ROW, LAYOUT_PATH, type Layout } from '../../../app/machine/keys.js'
import { MusigError } from '../../../base/errors.js'
import {
  type BlockingKeyedMachine,
  startBlockingKeyedMachine,
} from '../../../node/execution/keyed/blocking-keyed-machine.js'
import type { MachineCode } from '../../../node/execution/machine-code.js'
import { readEntries } from '../../../protocol/machines/keyed-application.js'
import type { StoredEntry } from '../../../protocol/machines/keyed-state-machine.js'

/** Returns an instance without values, which throws the errors of its code. */
export type StartMachine = (code: MachineCode) => Promise<BlockingKeyedMachine>

const startThread: StartMachine = (code) => startBlockingKeyedMachine(code, { throwsErrors: true })

export class AppFile {
  /** Returns undefined for any other state machine, without running it. The caller closes the result. */
  static async open(code: MachineCode, start = startThread): Promise<AppFile | undefined> {
    if (!code.sandbox || !Buffer.from(code.content).includes(LAYOUT_PATH)) return undefined
    const machine = await start(code)
    try {
      const layout = machine.query(LAYOUT_PATH) as Layout | undefined
      if (layout?.dataVersion === machine.dataFormat().version) return new AppFile(machine, layout)
      throw new MusigError(
        'BAD_INPUT',
        `${code.file} uses defineApp, but lacks some of its results; write: export const { apply, onTimer, keysOf, query, migrate, migrateTimer, dataVersion } = app`,
      )
    } catch (error) {
      machine.close()
      throw error
    }
  }

  private constructor(
    private readonly machine: BlockingKeyedMachine,
    readonly layout: Layout,
  ) {}

  /**
   * Returns the entry of a row and then those of its indexes, or undefined if the file has no such
   * table. Throws what the application's key functions throw, and for an initial row also its schema.
   */
  entriesOf(table: string, rowText: string, isInitial = false): [key: string, value: unknown][] | undefined {
    const reader = this.machine.application.startQuery(ENTRIES_PATH)
    const values: StoredEntry[] = [[table, rowText]]
    if (isInitial) values.push([IS_INITIAL_ROW, 'true'])
    return readEntries(reader, values) as [string, unknown][] | undefined
  }

  close(): void {
    this.machine.close()
  }
}
