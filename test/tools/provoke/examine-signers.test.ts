/** `musig cluster provoke` gives all signers the same turns, and further ones only for what is reported. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { MusigError } from '../../../src/lib/base/errors.js'
import type { FaultsData } from '../../../src/lib/inspect/faults/merge-fault-reports.js'
import { ConflictingLoad } from '../../../src/lib/tools/provoke/conflicting-transaction-workload.js'
import { examineSigners, Shortfall } from '../../../src/lib/tools/provoke/examine-signers.js'

const SIGNERS = Array.from({ length: 31 }, (_, i) => i)

/**
 * `omitting` is complained about at once, and suspected after 20 turns. `lucky` never needs the slow path.
 * `busy` needs more than one recovery timeout for each response, and `down` never responds.
 * `eventsAt` gives the cluster a lock round, and tells what a signer did in a recovery, as in `promised 1`.
 */
async function examine({
  omitting = -1,
  lucky = -1,
  busy = -1,
  down = -1,
  eventsAt = undefined as ((signer: number, recovery: number) => string[]) | undefined,
}) {
  const [turns, conflicts, spared]: [number[], number[], number[][]] = [[], [], []]
  const hasLockRound = eventsAt !== undefined
  const timing = { hopTimeoutMs: 0, recoveryTimeoutMs: 5000 }
  const requireResponse = (signer: number, timeoutMs: number): void => {
    if (signer === down || (signer === busy && timeoutMs <= timing.recoveryTimeoutMs))
      throw new MusigError('UNREACHABLE', 'no response')
  }
  async function timeline(_: string, { from, timeoutMs }: { from: number; timeoutMs: number }) {
    requireResponse(from, timeoutMs)
    const events = (eventsAt?.(from, spared.length) ?? ['voted']).map((event) => event.split(' '))
    return { moments: events.map(([what, ballot = 0]) => ({ what, ballot: Number(ballot) })) }
  }
  async function submit(_: unknown, { to, timeoutMs }: { to: number; timeoutMs: number }) {
    requireResponse(to, timeoutMs)
    turns.push(to)
  }
  const connection = { manifest: { hasLockRound, timing, clusterId: '00'.repeat(32) }, client: { timeline, submit } }
  const empty = new Uint8Array()
  const newTransaction = () => ({ deps: [], payload: empty, nonce: empty, client: null, expiry: null, signature: null })
  const load = new ConflictingLoad(connection as never, newTransaction, new AbortController().signal)
  const shortfall = new Shortfall(SIGNERS)
  const timesIn = (list: number[], signer: number) => list.filter((one) => one === signer).length
  await examineSigners({
    signers: SIGNERS,
    shortfall,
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
      takeTurns: (...given) => load.takeTurns(...given),
      async conflict(roots) {
        conflicts.push(...roots)
        return roots.filter((root) => root !== lucky)
      },
      async forceRecovery(roots, isWanted) {
        const recovery = roots.map((root) => ({ batchId: '', root, coordinator: (root + 1) % 31 })).find(isWanted)
        if (recovery) spared.push([recovery.root, recovery.coordinator])
        return recovery
      },
      outcomesOf: (...given) => load.outcomesOf(...given),
    },
  })
  const counts = (list: number[]) => SIGNERS.map((signer) => timesIn(list, signer))
  return { turns: counts(turns), conflicts: counts(conflicts), spared, shortfall }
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

test('a busy signer gets its turns and its recoveries', async () => {
  const eventsAt = (signer: number, recovery: number) => (signer === 9 && recovery < 6 ? ['voted'] : REPORTS_ACCEPT)
  const { turns, spared, shortfall } = await examine({ busy: 9, eventsAt })
  assert.ok(spared.length >= 6, `there were only ${spared.length} recoveries`)
  assert.equal([turns[9], shortfall.turns, [...shortfall.recovery]], [2, [], []])
})

test('the signers that were not reached are known, also after the last recovery', async () => {
  const eventsAt = (signer: number) => (signer === 9 ? ['voted'] : REPORTS_ACCEPT)
  const { spared, shortfall } = await examine({ down: 4, lucky: 20, eventsAt })
  assert.is(spared.length, 12)
  assert.equal([shortfall.turns, [...shortfall.conflict]], [[4, 4], [20]])
  assert.equal([...shortfall.recovery], [4, 9])
})

test.run()
