/**
 * Plays a recording of a real cluster on the play page. It shows the batches one after another,
 * each from the timelines that the signers reported. A recording is read-only.
 */
import { MusigError } from '../../base/errors.js'
import type { OrderData, TimelineData, TimelineStep } from '../../inspect/batch/diagram-data.js'
import { batchScore } from '../../inspect/order/order-layout.js'
import { drawOrderSvg } from '../../inspect/order/order-svg.js'
import type { Message } from '../../protocol/model/message.js'
import { ArrivedSignatures } from './arrived-signatures.js'
import { EVENT_TEXTS } from './event-descriptions.js'
import { styleIndexOf } from './message-styles.js'
import { DEFAULT_PLAY_SCENARIO } from './shareable-simulation-url.js'
import type { LogLine } from './simulation-observer.js'
import type { PlayerResponse, Request } from './simulation-player.js'
import type { BatchStage, BatchViewModel, MessageViewModel, UserSelection, ViewModel } from './view-model.js'

/** One batch of a recording. `why` is a sentence that explains its position in the order. */
export interface RecordedBatch {
  readonly id: string
  readonly keys: readonly string[]
  readonly text: string
  readonly why: string
  readonly timeline: TimelineData
  readonly order: OrderData
}

export interface Recording {
  readonly cluster: string
  readonly n: number
  readonly quorum: number
  readonly batches: readonly RecordedBatch[]
}

/** The pause between two batches during playback, in milliseconds. */
const PAUSE_MS = 10

/** A recorded batch with its start time in the playback. */
interface Scene extends RecordedBatch {
  readonly name: string
  readonly fromMs: number
  readonly events: readonly (TimelineStep & { readonly by: number })[]
}

export class RecordedRun {
  readonly #recording: Recording
  readonly #scenes: readonly Scene[]
  readonly #flights: readonly MessageViewModel[]
  /** The times at which stepping stops: each message arrival and the end of each batch. */
  readonly #stops: readonly number[]
  #nowMs = 0
  #selection: UserSelection = {}

  constructor(recording: Recording) {
    this.#recording = recording
    let fromMs = 0
    this.#scenes = recording.batches.map((batch, i) => {
      const events = batch.timeline.signers
        .flatMap(({ signer, moments: reported }) =>
          reported.map((event) => ({ ...event, by: signer, atMs: Math.max(0, event.atMs) + fromMs })),
        )
        .sort((a, b) => a.atMs - b.atMs)
      const scene = { ...batch, name: `T${i + 1}`, fromMs, events }
      fromMs = (events.at(-1)?.atMs ?? fromMs) + PAUSE_MS
      return scene
    })
    this.#flights = this.#scenes.flatMap(flightsIn).sort((a, b) => a.leavesAt - b.leavesAt)
    const ends = this.#scenes.map(({ events }) => events.at(-1)?.atMs ?? 0)
    this.#stops = [...new Set([...this.#flights.map(({ arrivesAt }) => arrivesAt), ...ends])].sort((a, b) => a - b)
  }

  /** Handles a request. Throws `BAD_INPUT` if the request would change the run. */
  handle(request: Request): PlayerResponse {
    const before = this.#nowMs
    const end = this.#stops.at(-1) ?? 0
    switch (request.type) {
      case 'play': {
        const isStill = !this.#flights.some(({ leavesAt, arrivesAt }) => leavesAt <= before && before < arrivesAt)
        const next = isStill ? this.#flights.find(({ leavesAt }) => leavesAt > before)?.leavesAt : undefined
        this.#nowMs = Math.min(end, Math.max(before, next ?? request.toMs))
        return this.#buildResponse(next === undefined ? 0 : next - before)
      }
      case 'step':
        this.#nowMs = this.#stops.find((atMs) => atMs > before) ?? end
        break
      case 'go':
        this.#nowMs = request.position <= 0 ? 0 : (this.#stops[request.position - 1] ?? end)
        break
      case 'look':
        this.#selection = { ...this.#selection, ...request.selection }
        break
      case 'open':
        break
      default:
        throw new MusigError('BAD_INPUT', 'this page shows a recording, which cannot be changed')
    }
    return this.#buildResponse(0)
  }

  #buildResponse(skippedMs: number): PlayerResponse {
    const { n, cluster } = this.#recording
    const nowMs = this.#nowMs
    return {
      frame: {
        nowMs,
        flights: this.#flights.filter(({ leavesAt, arrivesAt }) => leavesAt <= nowMs && nowMs < arrivesAt),
      },
      viewModel: this.#buildViewModel(),
      scenario: { ...DEFAULT_PLAY_SCENARIO, n },
      recorded: cluster,
      lesson: undefined,
      lessons: [],
      strategies: [],
      selection: this.#selection,
      address: '',
      arrivalCount: this.#stops.length,
      position: this.#stops.filter((atMs) => atMs <= nowMs).length,
      isQuiet: nowMs >= (this.#stops.at(-1) ?? 0),
      skippedMs,
    }
  }

  /** The batch that the user selected or, by default, the batch that started last. */
  get #selected(): Scene | undefined {
    const begun = this.#scenes.filter(({ fromMs }) => fromMs <= this.#nowMs)
    return begun.find(({ id }) => id === this.#selection.batchId) ?? begun.at(-1)
  }

  #buildViewModel(): ViewModel {
    const { n, quorum, batches } = this.#recording
    const begun = this.#scenes.filter(({ fromMs }) => fromMs <= this.#nowMs)
    const selected = this.#selected
    const parts = selected ? this.#stages(selected) : []
    return {
      n,
      quorum,
      fastQuorum: batches[0]?.order.fastQuorum ?? quorum,
      signers: Array.from({ length: n }, (_, signer) => ({
        state: selected?.timeline.signers.find((one) => one.signer === signer)?.telling === 'silent' ? 'down' : 'up',
        isByzantine: false,
        isConvicted: false,
        part: parts[signer] ?? 'nothing',
      })),
      clients: [],
      marks: [...new Set(this.#flights.map(({ mark }) => mark))],
      cuts: [],
      quorumLoss: null,
      batches: begun.map((scene) => this.#batchViewModel(scene)),
      meant: selected?.id ?? null,
      parents: Array.from(
        { length: n },
        (_, signer) => selected?.timeline.signers.find((one) => one.signer === signer)?.parent ?? null,
      ),
      lines: begun.flatMap(linesOf).filter(({ atMs }) => atMs <= this.#nowMs),
      logs: [],
      tallies: [],
      order: { signer: 0, batches: [], names: [], orderDigest: null, machineDigest: null },
      checks: [],
      signerFacts: [],
      why: this.#selection.why && selected ? drawOrderSvg(selected.order) : null,
    }
  }

  /** Returns each signer's progress with a batch at the current playback time. */
  #stages({ events, timeline }: Scene): BatchStage[] {
    const parts = Array.from({ length: timeline.n }, (): BatchStage => 'nothing')
    for (const { by, what, atMs } of events) {
      const part = STAGE_BY_EVENT[what]
      if (atMs <= this.#nowMs && part && STAGE_ORDER.indexOf(part) > STAGE_ORDER.indexOf(parts[by] ?? 'nothing'))
        parts[by] = part
    }
    return parts
  }

  #batchViewModel(scene: Scene): BatchViewModel {
    const { id, name, keys, timeline, events } = scene
    const elapsedEvents = events.filter(({ atMs }) => atMs <= this.#nowMs)
    const count = (what: TimelineStep['what']) =>
      new Set(elapsedEvents.filter((event) => event.what === what).map(({ by }) => by)).size
    const decided = elapsedEvents.find(({ what }) => what === 'certified' || what === 'locked')
    return {
      id,
      name,
      keys,
      root: timeline.root,
      phase: decided
        ? decided.ballot === undefined
          ? '2'
          : '3b'
        : count('ordered') > 0
          ? scene.order.hasLockRound && count('lock seen') === 0
            ? 'lock'
            : '3a'
          : count('vote sent') > 0
            ? '1b'
            : '1a',
      ballot: elapsedEvents.reduce((highest, { ballot = 0 }) => Math.max(highest, ballot), 0),
      arrived: arrivedIn(elapsedEvents),
      executed: count('executed'),
      isRepeated: false,
      decided: decided ? (decided.ballot ?? 'fast') : null,
    }
  }
}

/** A timeline does not say whose signatures a message carries, so it counts as all that its sender holds. */
function arrivedIn(events: Scene['events']): BatchViewModel['arrived'] {
  const arrived = new ArrivedSignatures()
  for (const { what, by, signer = by, ballot = 0 } of events) {
    const kind = what === 'accepted' || what === 'accept received' ? ballot : 'votes'
    if (what === 'voted' || what === 'accepted' || what === 'promise received') arrived.add(kind, by, [signer])
    else if (what === 'vote received' || what === 'accept received') arrived.add(kind, by, arrived.heldBy(kind, signer))
  }
  const { what, signers } = arrived.best
  return { what, count: signers.size }
}

const STAGE_ORDER: readonly BatchStage[] = ['nothing', 'has it', 'voted', 'accepted', 'executed']
const STAGE_BY_EVENT: Partial<Record<TimelineStep['what'], BatchStage>> = {
  proposed: 'has it',
  voted: 'voted',
  accepted: 'accepted',
  executed: 'executed',
}

/**
 * For each kind of message: the receiver's event, the sender's matching event, and the message
 * type.
 */
const RECEIVED: readonly [TimelineStep['what'], TimelineStep['what'], Message['type']][] = [
  ['proposed', 'proposed', 'propose'],
  ['vote received', 'vote sent', 'vote'],
  ['ordered', 'ordered', 'order'],
  ['endorsement received', 'endorsement sent', 'endorse'],
  ['lock seen', 'lock seen', 'lock'],
  ['accept received', 'accept sent', 'accept'],
  ['certified', 'certified', 'certificate'],
  ['promise received', 'promised', 'promise'],
]

/** Reconstructs the messages of a batch by matching the events of senders and receivers. */
function flightsIn(scene: Scene): MessageViewModel[] {
  const { events } = scene
  return events.flatMap(({ what, by, signer, ballot, atMs }): MessageViewModel[] => {
    const [, left, type] = RECEIVED.find(([received]) => received === what) ?? []
    if (signer === undefined || signer === by || left === undefined || type === undefined) return []
    const sent = events.findLast(
      (event) => event.by === signer && event.what === left && event.atMs < atMs && event.ballot === ballot,
    )
    const mark = styleIndexOf({ type })
    if (!sent || mark === undefined) return []
    return [{ from: signer, to: by, leavesAt: sent.atMs, arrivesAt: atMs, mark, label: scene.name }]
  })
}

/** Returns the event log lines for a batch. */
function linesOf({ id, name, text, why, timeline, order, events }: Scene): LogLine[] {
  const first = (what: TimelineStep['what']) => events.find((event) => event.what === what)
  const line = (event: TimelineStep | undefined, words: string, phase?: string): LogLine[] =>
    event ? [{ atMs: event.atMs, text: words, ...(phase !== undefined && { phase }) }] : []
  const ordered = first('ordered')
  const decided = first('certified') ?? first('locked')
  const prepared = first('prepared')
  const lock = first('lock seen')
  const { hasLockRound = false } = order
  const batch = order.batches.find((one) => one.id === id)
  const score = batch && batchScore(order, batch)
  const request = EVENT_TEXTS.ordered(ordered?.by ?? 0, name, ordered?.ballot ?? 0, { hasLockRound, score })
  const lines = [
    ...line(first('proposed'), `${EVENT_TEXTS.taken(timeline.root, name)} Content: ${text}`, '1a'),
    ...line(first('vote sent'), EVENT_TEXTS.votes(name), '1b'),
    ...line(prepared, EVENT_TEXTS.prepared(prepared?.by ?? 0, name, prepared?.ballot ?? 1)),
    ...line(ordered, request, hasLockRound ? 'lock' : '3a'),
    ...line(lock, EVENT_TEXTS.locked(lock?.by ?? 0, name), '3a'),
    ...(decided?.ballot === undefined
      ? line(decided, EVENT_TEXTS.decidedByVotes(decided?.by ?? 0, name), '2')
      : line(decided, EVENT_TEXTS.decidedByAccepts(name), '3b')),
    ...line(first('executed'), `Executed. ${why}`),
  ]
  return lines.sort((a, b) => a.atMs - b.atMs)
}
