/** The scratch space of a migration in the test kit, whose whole state is in memory anyway. */
import { compareText } from '../../base/bytes.js'
import type { ScratchSpace } from '../../node/execution/versions/migrate-grants.js'

export const scratchInMemory: ScratchSpace = {
  createScratchTable() {
    const table = new Map<string, string>()
    return {
      async put(entries) {
        for (const [key, value] of entries) table.set(key, value)
      },
      sorted: () => [[...table].sort(([a], [b]) => compareText(a, b))],
      discard: () => table.clear(),
    }
  },
}
