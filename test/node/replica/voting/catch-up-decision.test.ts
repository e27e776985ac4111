/** What must hold for the way in which a signer catches up, under every combination of the facts. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import {
  type CatchUpFacts,
  decideCatchUp,
  mayTakeShortcut,
} from '../../../../src/lib/node/replica/voting/catch-up-decision.js'

const SWITCHES = [
  'isByzantine',
  'prunes',
  'maySkipEpochs',
  'awaitsRepair',
  'hasLostRecords',
  'isStateDisposable',
  'isInSignerSet',
  'isEvicted',
  'isPrunedBySome',
  'isPruningCredible',
  'isLeftBehind',
  'isPrunedByAll',
  'isLaterEpochSuggested',
  'mayBeStranded',
  'followsLaterSigners',
  'hasTakenShortcut',
  'hasFreshSnapshot',
] as const

function* combinationsOf<Name extends string>(names: readonly Name[]) {
  for (let bits = 0; bits < 2 ** names.length; bits++)
    yield Object.fromEntries(names.map((name, i) => [name, (bits >> i) % 2 === 1])) as Record<Name, boolean>
}

const wayOf = (facts: CatchUpFacts) => decideCatchUp(facts).way
const searches = (facts: CatchUpFacts, hasUnknownSigners: boolean) =>
  decideCatchUp(facts, { hasUnknownSigners }).way === 'find-later-signers'
const isChoosing = (facts: CatchUpFacts) => !facts.awaitsRepair && !facts.hasTakenShortcut
const isOneReport = (facts: CatchUpFacts) => isChoosing(facts) && !facts.isLeftBehind && !facts.isPrunedByAll

type Condition = (facts: CatchUpFacts) => boolean
const RULES: [title: string, given: Condition, expected: Condition][] = [
  [
    'a damaged state or a chosen shortcut always leads to a snapshot',
    (f) => !isChoosing(f),
    (f) => wayOf(f) === 'snapshot',
  ],
  [
    'a signer replays while nobody reports pruning',
    (f) => isOneReport(f) && !f.isPrunedBySome,
    (f) => wayOf(f) === 'replay',
  ],
  ['a signer does not replay batches that nobody has', (f) => f.isPrunedByAll, (f) => wayOf(f) !== 'replay'],
  [
    'f signers cannot make a signer give up its records',
    (f) => isChoosing(f) && !f.isStateDisposable && !f.isLeftBehind,
    (f) => wayOf(f) !== 'snapshot',
  ],
  [
    'no snapshot hides a loss that the operator has not accepted, or replaces an archive',
    (f) => isChoosing(f) && !f.isStateDisposable && (f.hasLostRecords || !f.maySkipEpochs),
    (f) => wayOf(f) === (f.isPrunedByAll ? 'ask-operator' : 'replay'),
  ],
  [
    'one report does not cause one snapshot after another, or cost a history',
    (f) => isOneReport(f) && (f.hasFreshSnapshot || f.followsLaterSigners || !f.prunes),
    (f) => wayOf(f) === 'replay',
  ],
  [
    'an intact signer that was left behind under retention returns by itself',
    (f) => f.maySkipEpochs && !f.hasLostRecords && f.isLeftBehind,
    (f) => wayOf(f) === 'snapshot',
  ],
  [
    'a wait ends with a snapshot once the reports stand',
    (f) => wayOf(f) === 'wait',
    (f) => wayOf({ ...f, isLeftBehind: true }) === 'snapshot',
  ],
  [
    'an operator who accepts the loss of the records is not asked again',
    (f) => wayOf(f) === 'ask-operator' && !f.isByzantine,
    (f) => wayOf({ ...f, isStateDisposable: true }) === 'snapshot',
  ],
  [
    'no search interrupts a state sync that has enough signers',
    (f) =>
      f.stateSync === 'running' &&
      (!f.followsLaterSigners || !isChoosing(f) || (f.isPruningCredible && f.maySkipEpochs)),
    (f) => !searches(f, true),
  ],
  [
    'a state sync with too few signers looks for unknown ones',
    (f) => f.stateSync === 'short',
    (f) => searches(f, true),
  ],
  ['unknown signers never prevent a search', (f) => searches(f, false), (f) => searches(f, true)],
]

test('every rule holds for all facts, and every way and reason occurs', () => {
  const [applied, reasons] = [new Set<string>(), new Set<string>()]
  for (const switches of combinationsOf(SWITCHES)) {
    const facts = Object.assign(switches, { stateSync: 'none' as CatchUpFacts['stateSync'] })
    for (facts.stateSync of ['none', 'choosing', 'running', 'short'] as const) {
      reasons.add(decideCatchUp(facts, { hasUnknownSigners: true }).reason)
      for (const [title, given, expected] of RULES) {
        if (!given(facts)) continue
        applied.add(title)
        if (!expected(facts)) assert.unreachable(`${title}: ${JSON.stringify(facts)}`)
      }
    }
  }
  assert.equal([applied.size, reasons.size], [RULES.length, 14])
})

test('the shortcut is tried once, leaves no gap in a sink, and hides no loss', () => {
  const obstacles = ['needsHistory', 'hasTriedSnapshot', 'isVerifyingLog', 'isEvicted'] as const
  const all = combinationsOf([...obstacles, 'maySkipEpochs', 'hasLostRecords', 'isStateDisposable', 'looksIntact'])
  const allowed = [...all].filter(mayTakeShortcut)
  assert.is(allowed.length, 4)
  for (const facts of allowed) {
    assert.ok(facts.maySkipEpochs && !obstacles.some((name) => facts[name]))
    assert.ok(facts.hasLostRecords ? facts.isStateDisposable : facts.looksIntact)
  }
})

test.run()
