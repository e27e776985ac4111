/**
 * Finds the critical path of a batch: the chain of steps from the proposal to the decision in which
 * each step waited for the previous one. The path is traced backwards from the decision. It follows
 * the last response that each signer needed, down the tree to one signer's own share, and then
 * follows the request back up to the root signer.
 */
import type { PathStep, TimelineSigner, TimelineStep } from '../batch/diagram-data.js'

/** The maximum number of hops to trace, because skewed clocks could create a cycle. */
const MAX_PATH_LENGTH = 256

type Kind = TimelineStep['what']

/**
 * Returns the critical path, earliest step first, as far as the signers report it. The path is
 * empty if the decision is unknown.
 */
export function criticalPath(signers: readonly TimelineSigner[], root: number): PathStep[] {
  const events = new Map(signers.map(({ signer, moments: events }) => [signer, events]))
  const decider = deciderOf(signers, root)
  const decided = decider === undefined ? undefined : events.get(decider)?.find(isDecision)
  if (decider === undefined || !decided) return []
  const tracer = new PathTracer(events)
  tracer.add(decider, decided)
  const ballot = decided.ballot ?? -1
  if (ballot > 0) tracer.followBallot(decider, ballot, decided.atMs)
  else {
    const slowRounds = tracer.hasSeenLock(decider, 0)
      ? [{ ...ACCEPTS, down: 'lock seen' } as const, ENDORSEMENTS]
      : [ACCEPTS]
    let until = decided.atMs
    for (const kinds of ballot === 0 ? slowRounds : []) until = tracer.followUp(decider, until, kinds) ?? until
    tracer.followUp(root, until, VOTES)
  }
  const executed = events.get(decider)?.find(({ what }) => what === 'executed')
  const start = events.get(root)?.find(({ what }) => what === 'proposed')
  const steps = tracer.steps.reverse()
  if (start && !(steps[0]?.signer === root && steps[0].what === 'proposed'))
    steps.unshift({ signer: root, what: 'proposed', atMs: start.atMs })
  return [...steps, ...(executed ? [{ signer: decider, what: executed.what, atMs: executed.atMs }] : [])]
}

function isDecision({ what }: TimelineStep): boolean {
  return what === 'locked' || what === 'certified'
}

/**
 * Returns the signer that made the decision: the root signer, or the coordinator of a later ballot.
 */
function deciderOf(signers: readonly TimelineSigner[], root: number): number | undefined {
  const decisions = signers.flatMap(({ signer, moments: events }) => {
    const decision = events.find(isDecision)
    return decision ? [{ signer, atMs: decision.atMs }] : []
  })
  return decisions.sort((a, b) => a.atMs - b.atMs || Number(b.signer === root) - Number(a.signer === root))[0]?.signer
}

/** The kinds of events in one round trip through the tree. */
interface RoundEventKinds {
  received: Kind
  sent: Kind
  own: Kind
  down: Kind
}

const VOTES: RoundEventKinds = { received: 'vote received', sent: 'vote sent', own: 'voted', down: 'proposed' }
const ACCEPTS: RoundEventKinds = { received: 'accept received', sent: 'accept sent', own: 'accepted', down: 'ordered' }
const ENDORSEMENTS: RoundEventKinds = {
  received: 'endorsement received',
  sent: 'endorsement sent',
  own: 'endorsed',
  down: 'ordered',
}

class PathTracer {
  readonly steps: PathStep[] = []
  readonly #events: ReadonlyMap<number, readonly TimelineStep[]>

  constructor(events: ReadonlyMap<number, readonly TimelineStep[]>) {
    this.#events = events
  }

  add(signer: number, { what, atMs }: TimelineStep): void {
    this.steps.push({ signer, what, atMs })
  }

  hasSeenLock(signer: number, ballot: number): boolean {
    return this.#last(signer, 'lock seen', Number.POSITIVE_INFINITY, undefined, ballot) !== undefined
  }

  /**
   * Traces one round trip backwards from the time `before`: down the tree to the last share, and up
   * again to the signer that started the round. Returns the time at which the round started.
   */
  followUp(top: number, before: number, kinds: RoundEventKinds): number | undefined {
    let [signer, until] = [top, before]
    for (let i = 0; i < MAX_PATH_LENGTH; i++) {
      const receivedEvent = this.#last(signer, kinds.received, until)
      const own = this.#last(signer, kinds.own, until)
      if (!receivedEvent || (own && own.atMs >= receivedEvent.atMs)) break
      const sender = receivedEvent.signer ?? signer
      const sent =
        this.#last(sender, kinds.sent, receivedEvent.atMs, signer) ??
        this.#events.get(sender)?.find(({ what }) => what === kinds.sent)
      if (!sent || sender === signer) break
      this.add(signer, receivedEvent)
      this.add(sender, sent)
      ;[signer, until] = [sender, sent.atMs]
    }
    const share = this.#last(signer, kinds.own, until)
    if (share) this.add(signer, share)
    return this.#climb(signer, kinds.down, top)
  }

  /** Traces a request backwards from signer `from` up to signer `top`. */
  #climb(from: number, kind: Kind, top: number): number | undefined {
    let signer = from
    for (let i = 0; i < MAX_PATH_LENGTH; i++) {
      const request = this.#events.get(signer)?.find(({ what, ballot = 0 }) => what === kind && ballot === 0)
      if (!request) return undefined
      this.add(signer, request)
      if (signer === top || request.signer === undefined) return request.atMs
      signer = request.signer
    }
    return undefined
  }

  /**
   * Traces a ballot above 0, which does not use the tree. Its steps are PREPARE, the last promise,
   * ORDER, the lock round if there is one, and the last accept.
   */
  followBallot(coordinator: number, ballot: number, before: number): void {
    const traceResponse = (received: Kind, own: Kind, until: number): void => {
      const receivedEvent = this.#last(coordinator, received, until, undefined, ballot)
      if (!receivedEvent || receivedEvent.signer === undefined) return
      this.add(coordinator, receivedEvent)
      const response = this.#last(receivedEvent.signer, own, receivedEvent.atMs, undefined, ballot)
      if (response) this.add(receivedEvent.signer, response)
    }
    traceResponse('accept received', 'accepted', before)
    const lock = this.#last(coordinator, 'lock seen', before, undefined, ballot)
    if (lock) {
      this.add(coordinator, lock)
      traceResponse('endorsement received', 'endorsed', lock.atMs)
    }
    const ordered = this.#last(coordinator, 'ordered', before, undefined, ballot)
    if (!ordered) return
    this.add(coordinator, ordered)
    traceResponse('promise received', 'promised', ordered.atMs)
    const prepared = this.#last(coordinator, 'prepared', ordered.atMs, undefined, ballot)
    if (prepared) this.add(coordinator, prepared)
  }

  /** Returns a signer's latest event of the given kind, no later than `until`. */
  #last(signer: number, kind: Kind, until: number, other?: number, ballot?: number): TimelineStep | undefined {
    return this.#events
      .get(signer)
      ?.findLast(
        (event) =>
          event.what === kind &&
          event.atMs <= until &&
          (other === undefined || event.signer === other) &&
          (ballot === undefined || event.ballot === ballot),
      )
  }
}
