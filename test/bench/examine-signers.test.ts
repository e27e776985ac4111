/** `musig cluster provoke` gives all signers the same turns, and further ones only for what is reported. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { ConflictingLoad } from '../../src/lib/bench/conflicting-transaction-workload.js'
import { examineSigners } from '../../src/lib/bench/examine-signers.js'
import type { FaultsData } from '../../src/lib/inspect/faults/merge-fault-reports.js'

const SIGNERS = Array.from({ length: 31 }, (_, i) => i)

/**
 * `omitting` is complained about at once, and suspected after 20 turns. `lucky` never needs the slow path.
 * `eventsAt` gives the cluster a lock round, and tells what a signer did in a recovery, as in `promised 1`.
 */
async function examine({
  omitting = -1,
  lucky = -1,
  eventsAt = undefined as ((signer: number, recovery: number) => string[]) | undefined,
}) {
  const [turns, conflicts, spared]: [number[], number[], number[][]] = [[], [], []]
  const hasLockRound = eventsAt !== undefined
  const timeline = async (_: string, { from }: { from: number }) => ({
    moments: eventsAt?.(from, spared.length)
      .map((event) => event.split(' '))
      .map(([what, ballot = 0]) => ({ what, ballot: Number(ballot) })),
  })
  const connection = { manifest: { hasLockRound }, client: { timeline } }
  const load = new ConflictingLoad(connection as never, assert.unreachable as never, new AbortController().signal)
  const timesIn = (list: number[], signer: number) => list.filter((one) => one === signer).length
  await examineSigners({
    signers: SIGNERS,
    maxByzantine: 15,
    hasLockRound,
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
      sparedBy: (recovery, signers) => load.sparedBy(recovery, signers),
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

const REPORTS_ACCEPT = ['voted', 'endorsed 0', 'accepted 0', 'promised 1']

for (const [name, events] of Object.entries({
  'promised before the lock arrived': ['voted', 'endorsed 0', 'promised 1', 'accepted 1'],
  'promised only in its own ballot': ['voted', 'accepted 0', 'prepared 2', 'promised 2'],
  'accepted only in its own ballot': ['voted', 'prepared 2', 'accepted 2', 'promised 3'],
  'sent no promise': ['voted', 'accepted 0'],
}))
  test(`with a lock round, recoveries go on for a signer that ${name}`, async () => {
    const eventsAt = (signer: number, recovery: number) => (signer === 9 && recovery < 10 ? events : REPORTS_ACCEPT)
    const { spared } = await examine({ eventsAt })
    assert.ok(spared.length >= 10, `there were only ${spared.length} recoveries`)
    assert.ok(spared.slice(9).some((pair) => !pair.includes(9)))
  })

test('a signer that does not vote costs no further recoveries', async () => {
  const { spared } = await examine({ eventsAt: (signer) => (signer === 9 ? [] : REPORTS_ACCEPT) })
  assert.ok(spared.length <= 3, `there were ${spared.length} recoveries`)
})

test.run()
