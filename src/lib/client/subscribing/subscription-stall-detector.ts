/**
 * Detects that a subscription's node has stalled although it still responds: it is cut off from the
 * signers, or withholds transactions. While nothing arrives, the detector asks the other nodes in
 * turn for their watermarks and compares them with the cursor. It needs no help from the node under
 * suspicion, and two nodes must disagree with that node, so one Byzantine signer cannot trigger it.
 * A verified subscription also checks while transactions arrive, because a node may withhold some
 * batches and send others. If the subscription has no other node, the detector can only ask the
 * node itself, and warn.
 */
import { MusigError } from '../../base/errors.js'
import { API_LIMITS, REACHED_HEADER } from '../../protocol/contract/api-constants.js'
import { isAhead, parseWatermark } from '../../protocol/contract/session-token.js'
import type { ExecutedWatermark } from '../../protocol/model/executed-batches-watermark.js'
import type { Endpoint } from '../connections/endpoints.js'
import { call } from '../connections/http-call.js'

/** The health states in which a node gets no transactions, each with the reason for the user. */
const CUT_OFF_REASONS: ReadonlyMap<unknown, string> = new Map([
  ['no quorum', 'reaches no quorum of signers'],
  ['no signer', 'reaches no signer'],
  ['left behind', 'lacks batches that the signers have pruned'],
  ['evicted', 'was evicted'],
  ['halted', 'has stopped executing'],
  ['diverged', 'has diverged'],
])
/** How many checks in a row must find a node cut off, so that a short delay causes no warning. */
const CUT_OFF_CHECKS = 3
/** For how many checks a busy subscription may lack a batch that other nodes have executed. */
const OVERDUE_CHECKS = 3
/** After how many checks a subscription leaves a node a second time for the same watermark. */
const REPEAT_CHECKS = 16

/** What the detector needs from a subscription. */
export interface StallOptions {
  /** Returns the nodes that may serve the subscription now. */
  endpoints: () => readonly Endpoint[]
  /** The time between two checks, and the timeout of each request, in milliseconds. */
  checkMs: number
  /** Returns the watermark of the subscription's cursor. */
  reached: () => string | undefined
  /** Whether to check while transactions arrive too. */
  isWatchful: boolean
  /** Called once per outage if the only node reports that it gets no transactions. */
  cutOff: (problem: MusigError) => void
}

/** Watches one connection of a subscription after another. */
export class StallDetector {
  /** The nodes whose watermark has differed from the cursor since the last transaction. */
  readonly #witnesses = new Set<Endpoint>()
  /**
   * For each node, the watermark that last made the subscription leave it. Some differences are
   * resolved by no node, such as a batch of duplicates, and must not cause constant reconnects.
   * The node may still withhold a batch, so that watermark counts again after `checks`, which doubles.
   */
  readonly #leftFor = new Map<Endpoint, { watermark: ExecutedWatermark; checks: number }>()
  #hasProgressed = false
  /** The number of checks in a row in which the only node reported that it is cut off. */
  #cutOffChecks = 0

  constructor(private readonly options: StallOptions) {}

  /** Records that a transaction has arrived. */
  progressed(): void {
    this.#hasProgressed = true
  }

  /**
   * Calls `leave` with the reason if the subscription should leave `endpoint`. Returns a function
   * that stops watching.
   */
  watch(endpoint: Endpoint, leave: (reason: string) => void): () => void {
    const { endpoints, checkMs, isWatchful } = this.options
    const overdue = new OverdueBatches()
    const stop = new AbortController()
    // Subscribers start at different nodes, to spread their requests.
    let turn = Math.floor(Math.random() * endpoints().length)
    let checks = 0
    const check = async () => {
      checks++
      const current = endpoints()
      if (!current.includes(endpoint)) return leave('the signer was evicted')
      for (const witness of this.#witnesses) if (!current.includes(witness)) this.#witnesses.delete(witness)
      const others = current.filter((other) => other !== endpoint)
      const other = others[turn++ % others.length]
      // With `within`, a signer checks that its links still carry messages.
      const path = other ? '/healthz' : `/healthz?within=${Math.min(API_LIMITS.lookMs, Math.floor(checkMs / 2))}`
      const isSkipped = this.#hasProgressed && !(isWatchful && other)
      const health = isSkipped ? undefined : await healthOf(other ?? endpoint, path, checkMs, stop.signal)
      if (stop.signal.aborted) return
      const theirs = health?.watermark
      const own = this.options.reached()
      // Every check counts, or a node could send batches only while the same other node is asked.
      const ahead = isWatchful && other && own !== undefined ? overdue.count(parseWatermark(own), other, theirs) : 0
      const isOverdue = other !== undefined && ahead >= Math.min(2, others.length)
      // Only an overdue batch reveals a gap, because `differ` compares the highest numbers.
      const isWitness = theirs !== undefined && (isOverdue || this.#isWitness(theirs))
      if (this.#hasProgressed) {
        this.#witnesses.clear()
        this.#cutOffChecks = 0
        if (isOverdue) return leave('the node withholds or delays transactions that other nodes have executed')
      } else if (!other && health) this.#recordOwnHealth(endpoint, health.status)
      else if (other && theirs && isWitness && checks > this.#checksToWait(endpoint, theirs)) {
        this.#witnesses.add(other)
        if (this.#witnesses.size >= Math.min(2, others.length)) {
          const wait = Math.max(REPEAT_CHECKS, 2 * this.#checksToWait(endpoint, theirs))
          this.#leftFor.set(endpoint, { watermark: theirs, checks: wait })
          return leave('the node stopped sending transactions that other nodes have executed')
        }
      } else if (other && theirs) this.#witnesses.delete(other)
      this.#hasProgressed = false
      if (!stop.signal.aborted) timer = setTimeout(check, checkMs)
    }
    let timer = setTimeout(check, checkMs)
    this.#witnesses.clear()
    return () => {
      stop.abort()
      clearTimeout(timer)
    }
  }

  #recordOwnHealth({ name }: Endpoint, status: unknown): void {
    const reason = CUT_OFF_REASONS.get(status)
    this.#cutOffChecks = reason === undefined ? 0 : this.#cutOffChecks + 1
    if (this.#cutOffChecks !== CUT_OFF_CHECKS) return
    this.options.cutOff(
      new MusigError(
        status === 'no quorum' ? 'NO_QUORUM' : 'UNREACHABLE',
        `the subscription receives no transactions, because ${name} ${reason}; check musig cluster status, or subscribe at another node`,
      ),
    )
  }

  #isWitness(theirs: ExecutedWatermark): boolean {
    const own = this.options.reached()
    // A cursor that is ahead of the other nodes is suspect too, because it may be forged.
    return own === undefined || differ(theirs, parseWatermark(own))
  }

  #checksToWait(endpoint: Endpoint, theirs: ExecutedWatermark): number {
    const leftFor = this.#leftFor.get(endpoint)
    return leftFor && !differ(theirs, leftFor.watermark) ? leftFor.checks : 0
  }
}

/** Remembers what other nodes have executed, until the subscription has received it. */
class OverdueBatches {
  readonly #awaited = new Map<Endpoint, { watermark: ExecutedWatermark; check: number }>()
  #checks = 0

  /** Records a check. Returns how many nodes have long had a batch that the cursor `own` lacks. */
  count(own: ExecutedWatermark, other: Endpoint, theirs: ExecutedWatermark | undefined): number {
    const check = ++this.#checks
    for (const [node, { watermark }] of this.#awaited) if (own.includes(watermark)) this.#awaited.delete(node)
    if (theirs && !this.#awaited.has(other)) this.#awaited.set(other, { watermark: theirs, check })
    return [...this.#awaited.values()].filter((awaited) => check - awaited.check >= OVERDUE_CHECKS).length
  }
}

function differ(a: ExecutedWatermark, b: ExecutedWatermark): boolean {
  return isAhead(a, b) || isAhead(b, a)
}

/** What a node reports about itself. A Byzantine node may leave out its watermark. */
interface ReportedHealth {
  status: unknown
  watermark: ExecutedWatermark | undefined
}

/** Returns undefined if the node does not send a valid response in time. */
export async function healthOf(
  { url, agent, oneShotAgent }: Endpoint,
  path: string,
  timeoutMs: number,
  signal?: AbortSignal,
): Promise<ReportedHealth | undefined> {
  let header: unknown
  try {
    const onHeaders = (headers: Record<string, unknown>) => {
      header = headers[REACHED_HEADER]
    }
    const request = { url: new URL(path, url), agent, oneShotAgent, timeoutMs, signal, onHeaders }
    const { status } = (await call({ ...request, method: 'GET' })) as { status?: unknown }
    return { status, watermark: header === undefined ? undefined : parseWatermark(String(header)) }
  } catch {
    return undefined
  }
}
