/** `musig cluster provoke` gives all signers the same turns, and further ones only for what is reported. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { examineSigners } from '../../src/lib/bench/examine-signers.js'
import type { FaultsData } from '../../src/lib/inspect/faults/merge-fault-reports.js'

const SIGNERS = Array.from({ length: 31 }, (_, i) => i)

/** `omitting` is complained about at once, and suspected after 20 turns. `lucky` never needs the slow path. */
async function examine({ omitting = -1, lucky = -1 }) {
  const [turns, conflicts, spared]: [number[], number[], number[][]] = [[], [], []]
  const timesIn = (list: number[], signer: number) => list.filter((one) => one === signer).length
  await examineSigners({
    signers: SIGNERS,
    maxByzantine: 15,
    signal: new AbortController().signal,
    onProgress() {},
    async settle() {},
    findFaults: async () =>
      ({
        omissions: [{ signer: omitting }],
        suspicion: [{ signer: omitting, kind: 'omits', isDismissed: timesIn(turns, omitting) < 20 }],
      }) as unknown as FaultsData,
    load: {
      takeTurns: async (roots) => void turns.push(...roots),
      async conflict(roots) {
        conflicts.push(...roots)
        return roots.filter((root) => root !== lucky)
      },
      async forceRecovery(roots, isWanted) {
        const recovery = roots.map((root) => ({ batchId: '', root, coordinator: (root + 1) % 31 })).find(isWanted)
        if (recovery) spared.push([recovery.root, recovery.coordinator])
        return recovery
      },
    },
  })
  const counts = (list: number[]) => SIGNERS.map((signer) => timesIn(list, signer))
  return { turns: counts(turns), conflicts: counts(conflicts), spared }
}

test('every signer proposes alone and in a conflict, and has to promise in a recovery', async () => {
  const { turns, conflicts, spared } = await examine({})
  assert.equal([...new Set(turns)], [2])
  assert.ok(Math.min(...conflicts) >= 1)
  assert.ok(SIGNERS.every((signer) => spared.some((pair) => !pair.includes(signer))))
})

test('a signer gets further turns until it is suspected, and conflicts until it has ordered a batch', async () => {
  const { turns, conflicts } = await examine({ omitting: 9, lucky: 20 })
  assert.equal(
    turns,
    SIGNERS.map((signer) => (signer === 9 ? 22 : 2)),
  )
  assert.ok((conflicts[20] ?? 0) >= 4)
})

test.run()
