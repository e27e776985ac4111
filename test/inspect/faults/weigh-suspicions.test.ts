/** A busy machine makes nobody suspected, and no number of reports pushes a proof off the screen. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { findingsOf } from '../../../src/lib/inspect/batch/verdict.js'
import { faultsText } from '../../../src/lib/inspect/faults/format-fault-report.js'
import {
  type CheckedEvidence,
  type FaultsData,
  mergeFaultReports,
} from '../../../src/lib/inspect/faults/merge-fault-reports.js'
import type { SuspectedFault } from '../../../src/lib/inspect/faults/weigh-suspicions.js'
import type { SuspicionKind } from '../../../src/lib/protocol/model/suspicion.js'

const ALL = Array.from({ length: 31 }, (_, i) => i)
const BATCH = 'ab'.repeat(32)
const SINCE = '2026-01-01T00:00:00.000Z'
const now = Date.parse(SINCE)
const FLOOD = 'more undecided batches than its window'
const SCREEN = { color: false, width: 100 }

type Accusation = readonly [by: number, signer: number, reason?: string, kind?: SuspicionKind]

function faultsOf(accusations: readonly Accusation[], proofs: readonly CheckedEvidence[] = []): FaultsData {
  const reports = ALL.map((node) => ({
    by: `signer ${node}`,
    decisions: 0,
    missing: [],
    suspicion: accusations
      .filter(([by]) => by === node)
      .map(([, signer, reason = 'late in 1b', kind = 'late']) => {
        const code = reason === FLOOD ? ({ code: 'too-many-batches' } as const) : {}
        return { signer, kind, ...code, reason, count: 2, since: SINCE, last: SINCE, batchIds: [BATCH] }
      }),
  }))
  return mergeFaultReports(proofs, reports, { maxByzantine: 15, silent: [], now })
}

const suspectsOf = ({ suspicion }: FaultsData) => suspicion.flatMap((one) => (one.isDismissed ? [] : [one.signer]))
const byAll = (signer: number, reason?: string, kind?: SuspicionKind) =>
  ALL.filter((by) => by !== signer).map((by): Accusation => [by, signer, reason ?? 'late in 1b', kind ?? 'late'])

/** Many proofs of two kinds against signer 3, which all signers hold. */
const PROOFS = ALL.flatMap((node) =>
  ALL.map((i): CheckedEvidence => {
    const kind = i % 2 === 0 ? 'double-vote' : 'incoherent-votes'
    const batchIds = [i.toString(16).padStart(64, 'c')]
    const verdict = { valid: true, kind, signers: [3], batchIds, reason: 'it lied' } as const
    return { by: `signer ${node}`, file: `${i}.json`, since: SINCE, verdict: { ...verdict, signers: [3] } }
  }),
)

test('if most signers are late, the machine is slow and nobody is suspected, also in diagrams', () => {
  const faults = faultsOf(ALL.slice(2).flatMap((signer) => byAll(signer)))
  assert.equal([faults.isSlow, suspectsOf(faults), faults.suspicion.length], [true, [], 29])
  assert.equal(findingsOf(faults, BATCH, ALL), [])
  assert.match(
    faultsText(faults, SCREEN),
    /^No evidence.*Suspected: nobody.*the machine or the network is slow\n +signers 2–30/s,
  )
})

test('lateness makes a signer suspected only if more nodes report it than may be Byzantine', () => {
  const hiccups = ALL.slice(0, 8).flatMap((signer) => byAll(signer).slice(0, 15))
  assert.equal(suspectsOf(faultsOf(hiccups)), [])
  const faults = faultsOf([...hiccups, ...byAll(20)])
  assert.equal(suspectsOf(faults), [20])
  assert.match(faultsText(faults, SCREEN), /^\? Signer 20 is suspected/)
})

test('the verdict says of a signer that is down only that it is not responding', () => {
  const faults = mergeFaultReports([], [], { maxByzantine: 1, silent: ['signer 3'] })
  assert.match(faultsText(faults, SCREEN), /^\? Signer 3 is not responding\.\n/)
})

test('a slow machine explains an expired timeout, but no invalid share', () => {
  const flood: Accusation = [0, 5, FLOOD, 'flood']
  const share: Accusation = [0, 6, 'invalid vote share', 'invalid']
  assert.equal(suspectsOf(faultsOf([flood, share])), [5, 6])
  assert.equal(suspectsOf(faultsOf([flood, share, ...ALL.flatMap((signer) => byAll(signer))])), [6])
})

test('a node cannot change the kind of other nodes’ reports, nor invent a kind', () => {
  const share = 'invalid vote share'
  assert.equal(suspectsOf(faultsOf([[0, 0, share, 'late'], ...byAll(0, share, 'invalid').slice(0, 10)])), [0])
  for (const kind of ['silent', 'omits', 'constructor', 'unknown']) {
    const { suspicion } = faultsOf([[0, 6, 'does not answer', kind as SuspicionKind]])
    assert.equal(
      suspicion.map((one) => one.kind),
      ['invalid'],
    )
  }
})

test('invalid data that too few signers report is a dispute, which takes neither side', () => {
  const share = byAll(6, 'invalid vote share', 'invalid')
  assert.match(
    faultsText(faultsOf(share.slice(0, 1)), SCREEN),
    /^\? Signer 0 accuses signer 6; either side.*nobody\n\nDisputed/s,
  )
  assert.equal(findingsOf(faultsOf(share.slice(0, 15)), BATCH), [])
  assert.match(faultsText(faultsOf(share.slice(0, 16)), SCREEN), /^\? Signer 6 is suspected/)
})

test('omissions that too few signers report come with the advice to write through other signers', () => {
  const faults = faultsOf([[0, 6]])
  const textWith = (changes: Partial<SuspectedFault>) =>
    faultsText({ ...faults, suspicion: faults.suspicion.map((one) => ({ ...one, ...changes })) }, SCREEN)
  for (const weight of [{ isDismissed: true }, { isDismissed: false, isDisputed: true }] as const)
    assert.match(textWith({ kind: 'omits', ...weight }), /more witnesses.*--to/s)
  for (const other of [{}, { kind: 'omits', isDismissed: false }, { kind: 'omits', isExpired: true }] as const)
    assert.not.match(textWith(other), 'more witnesses')
})

test('an expired report is only counted in the summary, is listed in the details, and counts again with --since', () => {
  const suspicion = [
    { signer: 3, reason: 'a bad share', count: 1, since: SINCE, last: SINCE, ageMs: 601_000, batchIds: [] },
  ]
  const reports = [0, 1].map((by) => ({ by: `signer ${by}`, decisions: 0, missing: [], suspicion }))
  const later = (since?: number) =>
    mergeFaultReports([], reports, { maxByzantine: 1, silent: [], now: now + 601_000, since })
  assert.match(faultsText(later(), SCREEN), /Suspected: nobody\n\nExpired: 1 earlier report\n\nEvery proof/)
  assert.match(faultsText(later(), SCREEN, { details: true }), /Expired: .*\n +signer 3 · a bad share/)
  assert.equal(suspectsOf(later(now)), [3])
})

test('most signers must have been late at about the same time to excuse one', () => {
  const suspectsIf = (othersAgeMs: number) => {
    const late = { kind: 'late', reason: 'late', count: 1, since: SINCE, last: SINCE, batchIds: [] } as const
    const suspicion = [1, 2, 3].map((signer) => ({ ...late, signer, ageMs: signer === 3 ? 1000 : othersAgeMs }))
    const reports = [0, 1, 2, 3].map((by) => ({ by: `signer ${by}`, decisions: 0, missing: [], suspicion }))
    return suspectsOf(mergeFaultReports([], reports, { maxByzantine: 1, silent: [] }))
  }
  assert.equal([suspectsIf(5000), suspectsIf(30_000)], [[], [3]])
})

test('signers without a report of omissions get no tick', () => {
  assert.match(faultsText(faultsOf([]), SCREEN), /^No evidence .* but\ssigners\s0–30\sare\sunexamined/)
})

test('a provably faulty signer can neither make others suspected nor hide a slow one', () => {
  const lies = ALL.flatMap((signer): Accusation[] => [
    [3, signer],
    [3, signer, 'invalid vote share', 'invalid'],
  ])
  assert.equal(suspectsOf(faultsOf([...lies, ...byAll(20)], PROOFS)), [20])
})

test('the summary fits on a screen whatever is reported, and the details have everything', () => {
  const invented = (by: number) => ALL.map((i): Accusation => [by, i, `${by} ${'reason '.repeat(i + 1)}`, 'invalid'])
  const faults = faultsOf([...ALL.flatMap((signer) => byAll(signer)), ...invented(3), ...invented(4)], PROOFS)
  const lines = faultsText(faults, SCREEN).split('\n')
  assert.is(lines[0], '✗ Signer 3 is provably faulty.')
  assert.ok(lines.length < 40 && lines.every((line) => [...line].length <= 100), lines.join('\n'))
  const details = faultsText(faults, SCREEN, { details: true })
  assert.is(details.match(/held by signers 0–30 as/g)?.length, 31)
  assert.is(details.match(/seen by/g)?.length, faults.suspicion.length)
})

test('it takes eight of 31 signers to get one suspected of omissions, and no tick hides an unexamined one', () => {
  const faultsWith = (witnesses: number, roots = ALL, since?: number) => {
    const reports = ALL.map((node) => {
      const missing = [{ signer: 30, duty: 'answer', batchId: BATCH, ageMs: 5000, isCertain: true }] as const
      const duties = {
        ...{ epoch: 0, readyForMs: 60_000, batches: 62, held: { proposal: [], certificate: [] } },
        roots: roots.map((signer) => ({ signer, ageMs: 5000 })),
        missing: node < witnesses ? [...missing, ...missing] : [],
      }
      return { by: `signer ${node}`, decisions: 0, missing: [], suspicion: [], duties }
    })
    return faultsText(
      mergeFaultReports([], reports, { maxByzantine: 15, maxDown: 7, silent: [], since }),
      SCREEN,
    ).toString()
  }
  assert.match(faultsWith(7), /^✓.*Examined: .* 62 batches.*Not visible here/s)
  assert.match(faultsWith(8), /^\? Signer 30 is suspected.*never answered a proposal/s)
  assert.match(faultsWith(8, ALL, Date.now() + 60_000), /^No evidence .* nobody is suspected/)
  assert.match(faultsWith(0, ALL.slice(2)), /^No evidence .* but\ssigners\s0[^.]*\sunexamined/)
})

test('a signer that is in no recent certificate is suspected, unless most signers are late', () => {
  const isDismissed = (late: readonly number[]) => {
    const suspicion = late.map((signer) => {
      return { signer, kind: 'late', reason: 'late in 1b', count: 1, since: SINCE, last: SINCE, batchIds: [] } as const
    })
    const missing = [{ signer: 14, missingInARow: 32 }]
    const reports = ALL.map((node) => ({ by: `signer ${node}`, decisions: 32, missing, suspicion }))
    const faults = mergeFaultReports([], reports, { maxByzantine: 15, silent: [], now })
    return faults.suspicion.find(({ kind }) => kind === 'absent')?.isDismissed
  }
  assert.equal([isDismissed([14]), isDismissed(ALL)], [false, true])
})

test.run()
