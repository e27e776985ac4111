/**
 * The instances of the models in spec/ that are checked, each with its expected verdict
 * (spec/README.md). An instance is a model with values for its parameters.
 */

type Parameters = Record<string, number | string>

export interface Instance {
  name: string
  /** The file in spec/, without `.pml`. */
  model: string
  parameters: Parameters
  expected: 'safe' | 'violated'
  /** The outcomes that a safe instance must reach, which shows that it is not vacuous. */
  outcomes?: readonly string[]
  /** Whether `npm test` runs the instance. */
  isQuick?: boolean
  /** Whether the search is long enough to need an optimized verifier. */
  isLarge?: boolean
}

/** A model with its parameters, and a name that shows those that vary. */
type Size = Pick<Instance, 'name' | 'model' | 'parameters'>
type Cost = Pick<Instance, 'isQuick' | 'isLarge'>

const QUICK: Cost = { isQuick: true }
const LARGE: Cost = { isLarge: true }

/** `ballots` gives the number of ballots of each batch, so 3 stands for the ballots 0 to 2. */
function size(model: string, n: number, byzantine: number, ballots: [number, number], more: Parameters = {}): Size {
  const details = Object.entries(more).map(([key, value]) => `${key.toLowerCase()}=${value}`)
  return {
    name: [model, `n=${n}`, `byzantine=${byzantine}`, `ballots=${ballots.join('+')}`, ...details].join(' '),
    model,
    parameters: { N: n, BYZANTINE: byzantine, BALLOTS_0: ballots[0], BALLOTS_1: ballots[1], ...more },
  }
}

function safe(base: Size, outcomes: string, cost: Cost = {}): Instance {
  return { ...base, expected: 'safe', outcomes: outcomes.split(' '), ...cost }
}

function withOneTooMany(base: Size, cost: Cost = {}): Instance {
  return { ...base, name: `${base.name} one-too-many`, expected: 'violated', ...cost }
}

/** Returns one instance for each rule, in which only that rule is removed. */
function without(rules: string, base: Size, cost: Cost = {}): Instance[] {
  return rules.split(' ').map((rule) => ({
    ...base,
    name: `${base.name} without=${rule}`,
    parameters: { ...base.parameters, WITHOUT: rule },
    expected: 'violated',
    ...cost,
  }))
}

const pair = (n: number, byzantine: number, ballots: [number, number], TALLIES = 1) =>
  size('two-batches', n, byzantine, ballots, { TALLIES })
const third = (n: number, byzantine: number, ballots: [number, number], TALLIES = 1) =>
  size('one-third', n, byzantine, ballots, { TALLIES })
const guard = (n: number, byzantine: number, ballots: [number, number], more: Parameters = {}) =>
  size('synchrony-guard', n, byzantine, ballots, { WAITS: 0, RESTARTS: 0, ...more })
/** Five signers tolerate two faults with the guard: here one Byzantine signer and one restart. */
const restart = (ballots: [number, number], more: Parameters = {}) => guard(5, 1, ballots, { RESTARTS: 1, ...more })
const fence = (n: number, byzantine: number, ballots: [number, number], GUARDED = 0) =>
  size('reconfiguration', n, byzantine, ballots, { GUARDED })
const thirdFence = (n: number, byzantine: number, ballots: [number, number]) =>
  size('one-third-fence', n, byzantine, ballots)

const RECOVERY_OUTCOMES = 'bothFast fastThenRecovered forcedValue lastBallot'
const PAIR_OUTCOMES = `${RECOVERY_OUTCOMES} bothSlow cycle refusal`
const THIRD_OUTCOMES = `${PAIR_OUTCOMES} lockOverridden`
const GUARD_OUTCOMES = 'fastIsFinal bothExecuted certificateReplaced'
const VOID_OUTCOMES = `${GUARD_OUTCOMES} voidLockOverridden finalByReports`
const RESTART_OUTCOMES = `${GUARD_OUTCOMES} finalAfterRestart logVerified wrongLogRolledBack`
const FENCE_OUTCOMES = 'endsWithBatch endsWithoutBatch fenceOmitsExecuted cycle'

export const INSTANCES: readonly Instance[] = [
  safe(pair(3, 1, [3, 3]), `${PAIR_OUTCOMES} concession`, QUICK),
  safe(pair(3, 1, [3, 3], 2), PAIR_OUTCOMES, LARGE),
  safe(pair(4, 1, [3, 3]), `${RECOVERY_OUTCOMES} bothSlow cycle`, LARGE),
  safe(pair(6, 1, [2, 1]), PAIR_OUTCOMES, LARGE),
  safe(pair(6, 1, [3, 0]), RECOVERY_OUTCOMES, LARGE),
  withOneTooMany(pair(3, 2, [2, 1])),
  withOneTooMany(pair(6, 2, [2, 0])),
  ...without('ACCEPT_6', pair(3, 1, [1, 1]), QUICK),
  ...without('VOTE_2 VALUE_4 VALUE_5 CERT_2 ACCEPT_2_once ACCEPT_2_promise ACCEPT_4', pair(3, 1, [2, 0])),
  ...without('PROMISE_5 SELECT_4 SELECT_6', pair(3, 1, [2, 0])),
  ...without('NACK_6', pair(3, 1, [3, 1])),

  safe(third(4, 1, [2, 1]), THIRD_OUTCOMES, QUICK),
  safe(third(4, 1, [2, 2]), THIRD_OUTCOMES, LARGE),
  safe(third(4, 1, [3, 1]), THIRD_OUTCOMES, LARGE),
  safe(third(4, 1, [3, 0], 2), `${RECOVERY_OUTCOMES} lockOverridden`, LARGE),
  safe(third(5, 1, [2, 1]), PAIR_OUTCOMES, LARGE),
  safe(third(6, 1, [2, 1]), PAIR_OUTCOMES, LARGE),
  safe(third(7, 2, [2, 1]), THIRD_OUTCOMES, LARGE),
  withOneTooMany(third(4, 2, [1, 1])),
  ...without('ACCEPT_6', third(4, 1, [1, 1]), QUICK),
  ...without(
    'VOTE_2 VALUE_4_fewer VALUE_4_more ACCEPT_4 LOCK_1 LOCK_2 LOCK_3_quorum LOCK_3_votes',
    third(4, 1, [1, 1]),
  ),
  ...without('CERT_2 SELECT_6 LOCK_5_lock LOCK_5_promise LOCK_6 LOCK_8_forced LOCK_9', third(4, 1, [2, 0])),
  ...without('LOCK_8_highest', third(4, 1, [3, 0])),
  ...without('LOCK_10', third(4, 1, [3, 1]), LARGE),
  ...without('LOCK_11', third(4, 1, [2, 1])),

  safe(guard(4, 2, [1, 1], { WAITS: 4 }), `${GUARD_OUTCOMES} voidLockOverridden`, QUICK),
  safe(guard(5, 2, [1, 1], { WAITS: 1 }), VOID_OUTCOMES, LARGE),
  safe(guard(5, 2, [2, 0], { WAITS: 3 }), GUARD_OUTCOMES, LARGE),
  safe(guard(5, 2, [2, 2]), VOID_OUTCOMES, LARGE),
  safe(guard(5, 2, [1, 3]), VOID_OUTCOMES, LARGE),
  safe(restart([1, 0]), RESTART_OUTCOMES, LARGE),
  safe(restart([0, 1]), RESTART_OUTCOMES, LARGE),
  safe(restart([1, 0], { WAITS: 1 }), RESTART_OUTCOMES, LARGE),
  withOneTooMany(guard(5, 3, [1, 0])),
  ...without('GUARD_7', guard(5, 2, [1, 0], { WAITS: 1 }), QUICK),
  ...without('ACCEPT_2 GUARD_4 GUARD_9 GUARD_13 GUARD_14_later GUARD_16 GUARD_28', guard(5, 2, [1, 0])),
  ...without('ACCEPT_6 GUARD_5 GUARD_14_conflict GUARD_17', guard(5, 2, [0, 1])),
  ...without('GUARD_33', guard(5, 2, [1, 2]), LARGE),
  ...without('GUARD_19 GUARD_20 GUARD_21 GUARD_34 RESTART_1 RESTART_6 RESTART_8', restart([1, 0])),
  ...without('GUARD_18', restart([1, 0], { WAITS: 1 }), LARGE),
  ...without('GUARD_30 RESTART_16', restart([0, 1]), LARGE),

  safe(fence(3, 1, [2, 2]), `${FENCE_OUTCOMES} fenceRecovered`, QUICK),
  safe(fence(3, 1, [3, 3]), `${FENCE_OUTCOMES} fenceRecovered`, LARGE),
  safe(fence(6, 1, [1, 1]), FENCE_OUTCOMES, LARGE),
  safe(fence(5, 2, [1, 1], 1), FENCE_OUTCOMES, LARGE),
  safe(fence(6, 1, [2, 0]), 'batchRecovered', LARGE),
  withOneTooMany(fence(3, 2, [2, 1])),
  withOneTooMany(fence(5, 3, [1, 1], 1)),
  ...without('EPOCH_48', fence(3, 1, [1, 1]), QUICK),
  ...without('EPOCH_7 EPOCH_47', fence(3, 1, [1, 1])),
  ...without('ACCEPT_3', fence(3, 1, [2, 0])),
  ...without('EPOCH_41', fence(6, 1, [2, 0]), LARGE),
  ...without('EPOCH_42 EPOCH_43_lists EPOCH_43_stable EPOCH_49 EPOCH_50 ACCEPT_6', fence(5, 2, [1, 1], 1)),

  safe(thirdFence(4, 1, [1, 1]), FENCE_OUTCOMES, QUICK),
  safe(thirdFence(4, 1, [2, 1]), `${FENCE_OUTCOMES} batchRecovered`, LARGE),
  safe(thirdFence(4, 1, [1, 2]), `${FENCE_OUTCOMES} fenceRecovered forcedWhileUnstable`, LARGE),
  safe(thirdFence(5, 1, [1, 1]), FENCE_OUTCOMES, LARGE),
  withOneTooMany(thirdFence(4, 2, [1, 1])),
  ...without('EPOCH_43', thirdFence(4, 1, [1, 1]), QUICK),
  ...without('EPOCH_7 EPOCH_47 EPOCH_48 EPOCH_49 EPOCH_50', thirdFence(4, 1, [1, 1])),
  ...without('ACCEPT_6 LOCK_1 LOCK_3_quorum', thirdFence(4, 1, [1, 1])),
  ...without('EPOCH_41 ACCEPT_3', thirdFence(4, 1, [2, 0])),
  ...without('LOCK_5_lock LOCK_8_forced LOCK_9', thirdFence(4, 1, [0, 2])),
]
