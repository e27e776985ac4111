/**
 * Divides a process's main thread among the signers that send it frames (protocol/links.md, LINK-27).
 *
 * Time that leads to a record, or that no signer's frame has caused, is the process's own work. All
 * other time is charged to the sender of the frame. A sender within its share has its frames handled
 * at once. One that is over its share waits while there is other work, and otherwise gets one slice
 * in each turn of the event loop. Nothing is dropped, and a sender's frames stay in order.
 *
 * With the guard, a sender waits only after it has been late without waiting (LINK-29).
 */
import { getOrAdd } from '../../base/collections.js'
import { type Clock, sleep } from '../../system/clock.js'
import { RecentUsage, USAGE_PERIOD_MS } from '../../system/recent-usage.js'

/** The part of the time that a sender may always use. */
const BASE_SHARE = 0.1
const SLICE_MS = 5
/**
 * Other work counts as waiting for this long after its last step. A batch leaves the thread idle
 * between its steps, so a flood that filled those gaps would delay each of them.
 */
const OTHER_WORK_MS = 100
/**
 * A longer step counts only as far as the process has used the processor, because it may have been
 * frozen. With a fixed limit, frames that each block the thread for long would stay within their share.
 */
const LONG_STEP_MS = 100
/** The processor time is read at most this often before a step, because that takes a system call. */
const READING_INTERVAL_MS = 10
/**
 * What a frame of several steps builds outlives the young generation of the heap. Collecting it takes
 * a multiple of the decoding time, later and on other threads, where it cannot be measured.
 */
const GARBAGE_FACTOR = 2
/** Within the guard's bound, an answer takes at most this many Δ. A ping may wait for an earlier one (LINK-10). */
export const ANSWER_DELTAS = 4
/** An answer that is this much overdue is given up, or one lost request would leave its sender late for ever. */
export const ANSWER_PATIENCE_MS = 5000
/** Pings count as work, so two signers that are over their shares could otherwise keep each other there. */
const PING_INTERVAL_MS = 10

/** The links of a signer that runs the synchrony guard. */
export interface GuardedLinks {
  readonly deltaMs: number
  /** Calls `ended` behind the frames that precede the pong, or once there will be no pong within `limitMs`. */
  ping(signer: number, limitMs: number, ended: () => void): void
  /** Whether a signer has failed to supply a batch that it has named (LINK-30). */
  owesBatch(signer: number): boolean
}

/** A frame or a change of a link, which is handled in one or more steps. */
export interface LinkTask {
  /** Returns whether the task is finished. */
  step(): boolean
  /**
   * Whether other work waits for this task. Its sender then gets turns even over the share. The tasks
   * of one receiver share this function.
   */
  readonly isAwaited: () => boolean
  readonly guard?: GuardedLinks | undefined
}

/** Returns work that needs only one step. */
export function inOneStep(work: () => void): Iterator<void> {
  return {
    next() {
      work()
      return { done: true, value: undefined }
    },
  }
}

/** A signer's index, or undefined for the process's own work. */
type Payer = number | undefined

interface QueuedTask {
  readonly task: LinkTask
  next?: QueuedTask
}

interface Sender {
  readonly index: number
  readonly usedMs: RecentUsage
  /** The number of queued tasks by their `isAwaited`. An awaited task may be behind those of other receivers. */
  readonly receivers: Map<() => boolean, number>
  /** A task stays first while it runs. */
  first?: QueuedTask | undefined
  last?: QueuedTask | undefined
  /** The steps that go before the tasks. */
  readonly ahead: (() => void)[]
  /** Whether the sender is being served, or waits for its turn. */
  isActive: boolean
  pingedAt: number
  /** Undefined once the latest ping has ended. */
  pongDueAt?: number | undefined
}

function hasWork({ first, ahead }: Sender): boolean {
  return first !== undefined || ahead.length > 0
}

const isNeverAwaited = (): boolean => false

function countTask({ receivers }: Sender, { isAwaited }: LinkTask, change: 1 | -1): void {
  const count = (receivers.get(isAwaited) ?? 0) + change
  if (count > 0) receivers.set(isAwaited, count)
  else receivers.delete(isAwaited)
}

export class LinkTurns {
  /** A sender outlasts its links, or reconnecting would clear its usage. */
  readonly #senders = new Map<number, Sender>()
  readonly #ownMs = new RecentUsage()
  /** The time that measurements inside the running one have taken. */
  #nestedMs = 0
  #latestPayer: Payer
  #latestWorkAt = Number.NEGATIVE_INFINITY
  /** When another payer than the latest one last worked. */
  #earlierWorkAt = Number.NEGATIVE_INFINITY
  #reading = { at: Number.NEGATIVE_INFINITY, processorMs: 0 }

  constructor(private readonly clock: Clock) {}

  /** Runs a task after the sender's earlier ones, and at once if the sender is within its share. */
  add(from: number, task: LinkTask): void {
    const sender = this.#senderOf(from)
    const { last } = sender
    sender.last = { task }
    countTask(sender, task, 1)
    if (last) last.next = sender.last
    else sender.first = sender.last
    this.#activate(sender)
  }

  /** Runs the rest of a task that has left the line, before the sender's later tasks. `step` measures itself. */
  addAhead(from: number, step: () => void): void {
    const sender = this.#senderOf(from)
    sender.ahead.push(step)
    this.#activate(sender)
  }

  #activate(sender: Sender): void {
    if (sender.isActive) return
    sender.isActive = true
    if (!this.#isOverShare(sender) || this.#isPunctual(sender)) this.#serve(sender)
    if (hasWork(sender)) void this.#serveInTurns(sender)
    else sender.isActive = false
  }

  /** Runs `work`, and charges its time to the payer that its result names. Measurements may be nested. */
  measure<T>(work: () => T, payerOf: (result: T) => Payer): T {
    const [startedAt, outerMs] = [this.clock.now(), this.#nestedMs]
    if (startedAt - this.#reading.at >= READING_INTERVAL_MS)
      this.#reading = { at: startedAt, processorMs: this.clock.processorMs?.() ?? 0 }
    const { processorMs } = this.#reading
    this.#nestedMs = 0
    const result = work()
    const now = this.clock.now()
    const payer = payerOf(result)
    const usedMs = payer === undefined ? this.#ownMs : this.#senderOf(payer).usedMs
    const tookMs = now - startedAt - this.#nestedMs
    const ranMs = tookMs > LONG_STEP_MS ? (this.clock.processorMs?.() ?? 0) - processorMs : 0
    usedMs.add(Math.min(tookMs, Math.max(LONG_STEP_MS, ranMs)), now)
    this.#nestedMs = outerMs + now - startedAt
    if (payer !== this.#latestPayer) this.#earlierWorkAt = this.#latestWorkAt
    this.#latestPayer = payer
    this.#latestWorkAt = now
    return result
  }

  /** Charges an estimate for time that cannot be measured here. A negative one is a refund. */
  charge(from: number, ms: number): void {
    this.#senderOf(from).usedMs.add(ms, this.clock.now())
  }

  /** Whether nothing of a sender waits or runs. */
  isIdle(from: number): boolean {
    return this.#senders.get(from)?.isActive !== true
  }

  isOverShare(from: number): boolean {
    return this.#isOverShare(this.#senderOf(from))
  }

  #senderOf(index: number): Sender {
    return getOrAdd(this.#senders, index, () => ({
      index,
      usedMs: new RecentUsage(),
      receivers: new Map(),
      ahead: [],
      isActive: false,
      pingedAt: Number.NEGATIVE_INFINITY,
    }))
  }

  /**
   * The share grows with the process's own work, because one root signer may bring all batches. It
   * also grows by what a third of the senders use each, because reads store nothing. One of those is
   * honest. With a sum over all senders, Byzantine signers could raise each other's shares.
   */
  #isOverShare(sender: Sender): boolean {
    const now = this.clock.now()
    const excessMs = sender.usedMs.at(now) - BASE_SHARE * USAGE_PERIOD_MS - this.#ownMs.at(now)
    if (excessMs <= 0) return false
    let busier = 0
    for (const other of this.#senders.values()) if (other !== sender && other.usedMs.at(now) >= excessMs) busier++
    return 3 * busier < this.#senders.size
  }

  /**
   * Whether the guard still relies on a sender that would otherwise have to wait. An attacker can spend
   * an honest relay's share, and the relay cannot tell that its NOTICE is unread. So the sender is pinged
   * and served at once. Only a late answer shows that the bound Δ fails on this link even without turns.
   */
  #isPunctual(sender: Sender): boolean {
    const guard = sender.first?.task.guard
    if (!guard || guard.owesBatch(sender.index)) return false
    const now = this.clock.now()
    if (sender.pongDueAt === undefined && now >= sender.pingedAt + PING_INTERVAL_MS) {
      const limitMs = ANSWER_DELTAS * guard.deltaMs
      sender.pingedAt = now
      sender.pongDueAt = now + limitMs
      const step = (): boolean => {
        sender.pongDueAt = undefined
        return true
      }
      guard.ping(sender.index, limitMs + ANSWER_PATIENCE_MS, () =>
        this.add(sender.index, { step, isAwaited: isNeverAwaited, guard }),
      )
    }
    return now <= (sender.pongDueAt ?? now)
  }

  #mustWait(sender: Sender): boolean {
    const otherWorkAt = this.#latestPayer === sender.index ? this.#earlierWorkAt : this.#latestWorkAt
    const hasOtherWork = this.clock.now() - otherWorkAt < OTHER_WORK_MS
    return hasOtherWork && this.#isOverShare(sender) && ![...sender.receivers.keys()].some((isAwaited) => isAwaited())
  }

  async #serveInTurns(sender: Sender): Promise<void> {
    do {
      await this.clock.nextTurn()
      while (this.#mustWait(sender)) await sleep(this.clock, SLICE_MS, undefined, true)
      this.#serve(sender)
    } while (hasWork(sender))
    sender.isActive = false
  }

  /** Within its share, a sender may go beyond the slice. Its queue could otherwise grow while the turns are long. */
  #serve(sender: Sender): void {
    const endsAt = this.clock.now() + SLICE_MS
    for (;;) {
      const isFinished = this.#step(sender)
      if (!hasWork(sender)) return
      if (this.clock.now() >= endsAt && (!isFinished || this.#isOverShare(sender)) && !this.#isPunctual(sender)) return
    }
  }

  /** Takes the sender's next step, and returns false if that leaves a task unfinished. */
  #step(sender: Sender): boolean {
    const ahead = sender.ahead.shift()
    if (ahead || !sender.first) {
      ahead?.()
      return true
    }
    const { task } = sender.first
    const startedAt = this.clock.now()
    const isFinished = this.measure(
      () => task.step(),
      () => sender.index,
    )
    if (isFinished) {
      sender.first = sender.first.next
      if (!sender.first) sender.last = undefined
      countTask(sender, task, -1)
    } else this.charge(sender.index, GARBAGE_FACTOR * Math.min(LONG_STEP_MS, this.clock.now() - startedAt))
    return isFinished
  }
}
