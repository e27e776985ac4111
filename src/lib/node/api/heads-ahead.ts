/**
 * Works out heads of key logs ahead. Otherwise the first question for a head would work out all
 * missing ones, which takes seconds after a long run; and a restarted signer asks all others at
 * once. A process does it for all its nodes in turn, while it has time.
 */
import { performance } from 'node:perf_hooks'
import { setImmediate as turn } from 'node:timers/promises'
import type { KeyLogs } from '../../core/ordering/key-logs.js'

/** How often it checks whether heads are missing, in milliseconds. */
const LOOK_MS = 500
/**
 * Missing heads of one node. Beyond that they are worked out however busy the process is, for
 * questions would take long.
 */
const MOST_MISSING = 50_000
/** The share of its time for which the process may have been busy. */
const MOST_BUSY = 0.5
/** How long it works at a time, in milliseconds: ahead, and while a caller waits. */
const SLICE_MS = 5
const ASKED_MS = 25
/** Heads that are worked out for one node before the next one has its turn. */
const IN_TURN = 2048

/** The present logs of each node of this process. */
const nodes = new Set<() => KeyLogs>()
let timer: NodeJS.Timeout | undefined
let used = performance.eventLoopUtilization()
let isWorking = false

export class HeadsAhead {
  readonly #logs: () => KeyLogs

  /** `logs`: gives the present logs. */
  constructor(logs: () => KeyLogs) {
    this.#logs = logs
    nodes.add(logs)
    timer ??= setInterval(look, LOOK_MS).unref()
  }

  stop(): void {
    nodes.delete(this.#logs)
    if (nodes.size > 0) return
    clearInterval(timer)
    timer = undefined
  }

  /** Works out all heads that this node lacks. */
  async all(): Promise<void> {
    for (let end = performance.now() + ASKED_MS; !this.#logs().hash(() => performance.now() >= end); ) {
      await turn()
      end = performance.now() + ASKED_MS
    }
  }
}

/** Works until no node misses too many heads, with pauses for other work. */
async function look(): Promise<void> {
  const { utilization } = performance.eventLoopUtilization(used)
  used = performance.eventLoopUtilization()
  if (isWorking) return
  isWorking = true
  const missing = utilization < MOST_BUSY ? 0 : MOST_MISSING
  while (!work(missing)) await turn()
  isWorking = false
}

/**
 * Works on the node that misses most, for a moment. Returns whether none misses more than `missing`
 * heads.
 */
function work(missing: number): boolean {
  const end = performance.now() + SLICE_MS
  for (;;) {
    const [most] = [...nodes].map((logs) => logs()).sort((a, b) => b.unhashed - a.unhashed)
    if (!most || most.unhashed <= missing) return true
    const enough = Math.max(missing, most.unhashed - IN_TURN)
    most.hash(() => most.unhashed <= enough || performance.now() >= end)
    if (performance.now() >= end) return false
  }
}
