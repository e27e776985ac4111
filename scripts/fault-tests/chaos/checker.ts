/**
 * Checks a history of ledger transfers against the order that the signers report. The checker is
 * independent of the implementation: it uses client observations, log positions and its own ledger
 * model, but no votes, certificates or ballots.
 */

/** The operation that a client asked for. All accounts have the same owner. */
export type Operation =
  | { op: 'open'; account: string; amount: number }
  | { op: 'transfer'; from: string; to: string; amount: number }

/** The position of a transaction in the order, as a signer reports it. */
export interface LogPosition {
  batchId: string
  /** The index of the transaction in its batch. */
  index: number
  /** The height of the transaction's batch in the log of each key. */
  heights: Record<string, number>
  /** Whether the state machine accepted the operation. */
  accepted: boolean
  /** Whether the transaction failed because it had expired when it was ordered. */
  isExpired?: boolean
}

/**
 * One transaction as its client saw it. The outcome `unknown` means that no response arrived, so it
 * may have been executed. `refused` means that it was rejected and must never be executed.
 */
export interface Call {
  txId: string
  operation: Operation
  invokedMs: number
  endedMs: number
  /** The earliest time at which the transaction can expire, if it has an expiry. */
  expiresMs?: number
  outcome: 'ok' | 'refused' | 'unknown'
  /** The position reported in the response, if the outcome is `ok`. */
  place?: LogPosition
}

/** The state of one signer after healing. */
export interface SignerState {
  signer: number
  orderDigest: string
  machineDigest: string
  /** The number of transactions that the signer has executed. Each must have been submitted. */
  transactions: number
  places: ReadonlyMap<string, LogPosition>
  balances: Record<string, number>
}

/** A violated invariant, with the observation that shows the violation. */
export interface Violation {
  invariant: 'A1' | 'A2' | 'I1' | 'O2' | 'R1' | 'D1' | 'V1' | 'K2' | 'L1' | 'LEDGER' | 'CLIENT'
  detail: string
}

/** Checks everything that follows from a history and the signers' states. */
export function checkHistory(calls: readonly Call[], states: readonly SignerState[]): Violation[] {
  const violations: Violation[] = []
  const report = (invariant: Violation['invariant'], detail: string) => violations.push({ invariant, detail })
  checkAgreement(states, report)
  const byId = new Map(calls.map((call) => [call.txId, call]))
  for (const state of states) {
    checkClientGuarantees(calls, state, report)
    if (state.transactions !== state.places.size)
      report(
        'I1',
        `signer ${state.signer} executed ${state.transactions} transactions, ${state.places.size} of them submitted`,
      )
    for (const txId of state.places.keys())
      if (!byId.has(txId)) report('I1', `signer ${state.signer} executed ${txId}, which nobody submitted`)
  }
  const [first] = states
  if (first) replay(byId, first, report)
  return violations
}

type ReportViolation = (invariant: Violation['invariant'], detail: string) => void

/** Checks that all signers agree on the order (invariant A1) and on the state (A2). */
function checkAgreement(states: readonly SignerState[], report: ReportViolation): void {
  const [reference, ...others] = states
  if (!reference) return
  const sequences = sequencesOf(reference)
  for (const state of others) {
    const own = sequencesOf(state)
    for (const key of new Set([...sequences.keys(), ...own.keys()])) {
      const [a, b] = [sequences.get(key) ?? [], own.get(key) ?? []]
      // After healing, a signer may still lag, so only the common prefix must match.
      const at = a.slice(0, Math.min(a.length, b.length)).findIndex((entry, i) => entry.label !== b[i]?.label)
      if (at >= 0)
        report(
          'A1',
          `${key}: at position ${at} signer ${reference.signer} has ${a[at]?.label}, signer ${state.signer} has ${b[at]?.label}`,
        )
    }
    if (state.orderDigest === reference.orderDigest && state.machineDigest !== reference.machineDigest)
      report('A2', `signers ${reference.signer} and ${state.signer} have the same order but different states`)
  }
}

/** Checks integrity (invariant I1), durability (D1) and real-time order (R1) at one signer. */
function checkClientGuarantees(calls: readonly Call[], { signer, places }: SignerState, report: ReportViolation): void {
  /** The acknowledged calls on each key, by the time of their acknowledgement. */
  const acknowledged = new Map<string, { call: Call; place: LogPosition }[]>()
  for (const call of calls) {
    const place = places.get(call.txId)
    if (call.outcome === 'refused' && place)
      report('I1', `signer ${signer} executed ${call.txId} although it was rejected`)
    if (call.outcome !== 'ok') continue
    if (!place) {
      report('D1', `signer ${signer} lost ${call.txId}, which was acknowledged`)
      continue
    }
    if (call.place && labelOf(call.txId, call.place) !== labelOf(call.txId, place))
      report(
        'D1',
        `${call.txId} was acknowledged as ${labelOf(call.txId, call.place)} but signer ${signer} has it as ${labelOf(call.txId, place)}`,
      )
    for (const key of keysOf(call.operation)) {
      const list = acknowledged.get(key) ?? []
      acknowledged.set(key, [...list, { call, place }])
    }
  }
  for (const [key, list] of acknowledged) {
    list.sort((a, b) => a.call.endedMs - b.call.endedMs)
    const later = calls
      .filter((call) => places.has(call.txId) && keysOf(call.operation).includes(key))
      .sort((a, b) => a.invokedMs - b.invokedMs)
    let done = 0
    let highest: { call: Call; place: LogPosition } | undefined
    for (const call of later) {
      for (let next = list[done]; next && next.call.endedMs < call.invokedMs; next = list[done]) {
        if (!highest || before(highest.place, next.place, key)) highest = next
        done++
      }
      const place = places.get(call.txId)
      if (highest && place && before(place, highest.place, key))
        report(
          'R1',
          `signer ${signer}: ${highest.call.txId} was acknowledged before ${call.txId} was submitted and comes after it on ${key}`,
        )
    }
  }
}

/**
 * Checks that one total order is consistent with the logs of all keys (invariant O2), and that
 * replaying it on the checker's ledger model gives the signer's balances.
 */
function replay(byId: ReadonlyMap<string, Call>, state: SignerState, report: ReportViolation): void {
  const order = topologicalOrder(state)
  if (!order) {
    report('O2', `signer ${state.signer}: the logs of the keys contradict each other`)
    return
  }
  const balances = new Map<string, number>()
  let sum = 0
  for (const txId of order) {
    const call = byId.get(txId)
    if (!call) continue
    const { operation, outcome, endedMs, expiresMs } = call
    if (state.places.get(txId)?.isExpired) {
      if (expiresMs === undefined || (outcome === 'ok' && endedMs < expiresMs))
        report('LEDGER', `${txId} failed as expired before its expiry`)
      continue
    }
    const accepted = applyTo(balances, operation)
    if (accepted && operation.op === 'open') sum += operation.amount
    if (accepted !== state.places.get(txId)?.accepted)
      report(
        'LEDGER',
        `${txId} should ${accepted ? 'succeed' : 'fail'} at its position, but the signer reported the opposite`,
      )
  }
  const own = [...balances].sort(([a], [b]) => (a < b ? -1 : 1))
  for (const [account, balance] of own)
    if (state.balances[account] !== balance)
      report(
        'LEDGER',
        `${account} holds ${state.balances[account]} at signer ${state.signer} and should hold ${balance}`,
      )
  const total = Object.values(state.balances).reduce((all, balance) => all + balance, 0)
  if (total !== sum)
    report('LEDGER', `the accounts at signer ${state.signer} hold ${total} in total, but they were opened with ${sum}`)
}

/** A transfer needs two accounts and enough money; an account is opened once. */
function applyTo(balances: Map<string, number>, operation: Operation): boolean {
  if (operation.op === 'open') {
    if (balances.has(operation.account)) return false
    balances.set(operation.account, operation.amount)
    return true
  }
  const source = balances.get(operation.from)
  if (source === undefined || !balances.has(operation.to) || source < operation.amount) return false
  balances.set(operation.from, source - operation.amount)
  balances.set(operation.to, (balances.get(operation.to) ?? 0) + operation.amount)
  return true
}

/** Returns a total order consistent with all per-key logs, or undefined if they form a cycle. */
function topologicalOrder(state: SignerState): string[] | undefined {
  const next = new Map<string, string[]>()
  const open = new Map<string, number>([...state.places.keys()].map((txId) => [txId, 0]))
  for (const sequence of sequencesOf(state).values())
    for (let i = 1; i < sequence.length; i++) {
      const [a, b] = [sequence[i - 1]?.txId ?? '', sequence[i]?.txId ?? '']
      next.set(a, [...(next.get(a) ?? []), b])
      open.set(b, (open.get(b) ?? 0) + 1)
    }
  const order = [...open].flatMap(([txId, before]) => (before === 0 ? [txId] : []))
  for (let i = 0; i < order.length; i++)
    for (const txId of next.get(order[i] ?? '') ?? []) {
      const left = (open.get(txId) ?? 0) - 1
      open.set(txId, left)
      if (left === 0) order.push(txId)
    }
  return order.length === open.size ? order : undefined
}

function sequencesOf({ places }: SignerState): Map<string, { txId: string; label: string }[]> {
  const logs = new Map<string, { txId: string; place: LogPosition }[]>()
  for (const [txId, place] of places)
    for (const key of Object.keys(place.heights)) {
      const log = logs.get(key) ?? []
      log.push({ txId, place })
      logs.set(key, log)
    }
  const sorted = [...logs].map(([key, log]): [string, { txId: string; label: string }[]] => [
    key,
    log
      .sort((a, b) => (before(a.place, b.place, key) ? -1 : 1))
      .map(({ txId, place }) => ({ txId, label: `${place.heights[key]}.${place.index} ${place.batchId} ${txId}` })),
  ])
  return new Map(sorted)
}

function before(a: LogPosition, b: LogPosition, key: string): boolean {
  const [x, y] = [a.heights[key] ?? 0, b.heights[key] ?? 0]
  return x < y || (x === y && a.index < b.index)
}

function labelOf(txId: string, { batchId, index, heights, accepted }: LogPosition): string {
  return JSON.stringify([txId, batchId, index, accepted, Object.entries(heights).sort(([a], [b]) => (a < b ? -1 : 1))])
}

function keysOf(operation: Operation): string[] {
  return operation.op === 'open' ? [`acct:${operation.account}`] : [`acct:${operation.from}`, `acct:${operation.to}`]
}
