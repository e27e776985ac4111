/**
 * Builds the view model of the play page: the state of a run at one instant, as plain data that the
 * worker can send to the page.
 */
import type { Id } from '../../base/bytes.js'
import { treeOf } from '../../protocol/model/aggregation-tree.js'
import { type FinalOrder, finalOrder } from '../read-final-order.js'
import { historyOf } from '../set-up-simulation.js'
import type { Session } from './interactive-session.js'
import { type Check, checksOf } from './invariant-checks.js'
import { buildLogRows, buildTallies, type LogRow, type PairTally } from './log-grid.js'
import { drawOrderDiagram } from './order-diagram.js'
import { quorumLossOf, waitOf } from './quorum-loss.js'
import { describeSigner, type SignerFact } from './signer-details.js'
import type { BatchProgress, LogLine } from './simulation-observer.js'

/** A signer's progress with the selected batch. */
export type BatchStage = 'nothing' | 'has it' | 'voted' | 'accepted' | 'executed'

/** Only the clients of this many of the user's latest transactions are drawn. */
const MAX_CLIENTS = 3

/** The displayed state of a signer, or of a peer (numbered from n upwards). */
export interface SignerViewModel {
  /** `absent` means that the node has not joined yet. */
  readonly state: 'up' | 'down' | 'absent'
  readonly isByzantine: boolean
  readonly isConvicted: boolean
  readonly part: BatchStage
}

/** The client of a transaction that the user or a lesson submitted. */
export interface ClientViewModel {
  readonly name: string
  readonly text: string
  /** The signers to which the client has sent its transaction. */
  readonly signers: readonly number[]
  readonly status: 'waiting' | 'confirmed' | 'rejected'
}

/** A displayed message in flight. */
export interface MessageViewModel {
  readonly from: number
  readonly to: number
  readonly leavesAt: number
  readonly arrivesAt: number
  readonly mark: number
  /** The name of the batch or transactions that the message is about, or an empty string. */
  readonly label: string
}

export interface BatchViewModel {
  readonly id: Id
  readonly name: string
  readonly keys: readonly string[]
  readonly root: number
  readonly phase: string
  readonly ballot: number
  /** The most votes or accepts that have arrived at one signer. */
  readonly arrived: { readonly what: 'votes' | 'accepts'; readonly count: number }
  /** Says which signers the batch lacks, if the honest signers that run are too few to decide it. */
  readonly wait?: string | undefined
  readonly executed: number
  /** Whether the batch contains only transactions that were already executed. */
  readonly isRepeated: boolean
  readonly decided: 'fast' | number | null
  readonly majorityTimes?: string | undefined
}

/** The part of the display that changes with every message. */
export interface Frame {
  readonly nowMs: number
  readonly flights: readonly MessageViewModel[]
}

/** The part of the display that changes less often than a `Frame`. */
export interface ViewModel {
  readonly n: number
  readonly quorum: number
  readonly fastQuorum: number
  readonly signers: readonly SignerViewModel[]
  readonly clients: readonly ClientViewModel[]
  /** The styles of the messages that have been sent so far. */
  readonly marks: readonly number[]
  readonly cuts: readonly (readonly [number, number])[]
  /** Says why nothing can be decided, if too few signers run, vote and reach each other. */
  readonly quorumLoss: string | null
  readonly batches: readonly BatchViewModel[]
  /** The selected batch. `parents` holds each signer's parent in that batch's tree. */
  readonly meant: Id | null
  readonly parents: readonly (number | null)[]
  readonly lines: readonly LogLine[]
  readonly logs: readonly LogRow[]
  readonly tallies: readonly PairTally[]
  readonly order: FinalOrder & { readonly names: readonly string[] }
  readonly checks: readonly Check[]
  readonly signerFacts: readonly SignerFact[]
  /**
   * The markup of the diagram that explains the order, or null if the diagram is closed or
   * unavailable.
   */
  readonly why: string | null
}

/**
 * The user's selection: a batch (by default the latest), a signer, and whether the order diagram is
 * open.
 */
export interface UserSelection {
  readonly batchId?: Id | undefined
  readonly signer?: number | undefined
  readonly why?: boolean
}

export function buildFrame({ now, watcher }: Session): Frame {
  const flights = watcher.flightsAt(now)
  return {
    nowMs: now,
    flights: flights.map(({ from, to, leavesAt, arrivesAt, mark, label }) => ({
      from,
      to,
      leavesAt,
      arrivesAt,
      mark,
      label,
    })),
  }
}

export function buildViewModel(session: Session, { batchId, signer, why = false }: UserSelection): ViewModel {
  const { run, watcher } = session
  const { world, manifest } = run
  const history = historyOf(run)
  const selected = selectedBatchId(session, batchId)
  const progress = selected === undefined ? undefined : watcher.batches.get(selected)
  const order = finalOrder(history)
  return {
    n: run.scenario.n,
    quorum: manifest.quorum,
    fastQuorum: manifest.fastQuorum,
    signers: world.hosts.map(({ index, isUp, incarnation }) => ({
      state: isUp ? 'up' : incarnation === 0 ? 'absent' : 'down',
      isByzantine: session.byzantineSigners.has(index),
      isConvicted: watcher.provablyFaulty.has(index),
      part: stageOf(progress, index),
    })),
    clients: clientsOf(session),
    marks: [...watcher.marks],
    cuts: world.faultInjector.cut,
    quorumLoss: quorumLossOf(session),
    batches: [...watcher.batches.values()].map((one) => batchViewModel(session, one)),
    meant: selected ?? null,
    parents: selected === undefined ? [] : parentsIn(session, selected),
    lines: watcher.lines,
    logs: buildLogRows(session),
    tallies: buildTallies(session),
    order: { ...order, names: order.batches.map(({ batchId: id }) => watcher.names.batch(id)) },
    checks: checksOf(session, history),
    signerFacts: signer === undefined ? [] : describeSigner(session, signer),
    why: (why && selected !== undefined && drawOrderDiagram(session, selected)) || null,
  }
}

function selectedBatchId({ watcher }: Session, wanted: Id | undefined): Id | undefined {
  if (wanted !== undefined && watcher.batches.has(wanted)) return wanted
  return [...watcher.batches.keys()].at(-1)
}

function clientsOf({ run, watcher, submissions }: Session): ClientViewModel[] {
  const { n, order } = run.scenario
  const batches = [...run.world.recorder.batches.values()]
  return submissions.slice(-MAX_CLIENTS).map(({ txId, signer, text }) => {
    const { acknowledgedAt, rejectedAt } = run.world.clients.transactions.get(txId) ?? {}
    // A client that got no response has submitted its transaction again, to another signer.
    const latest = batches.findLast(({ transactions }) => transactions.includes(txId))?.initiator ?? signer
    return {
      name: watcher.names.transaction(txId),
      text,
      signers: order === 'fair' ? Array.from({ length: n }, (_, each) => each) : [latest],
      status: acknowledgedAt !== undefined ? 'confirmed' : rejectedAt !== undefined ? 'rejected' : 'waiting',
    }
  })
}

function stageOf(progress: BatchProgress | undefined, signer: number): BatchStage {
  if (progress?.executed.has(signer)) return 'executed'
  if (progress?.accepted.has(signer)) return 'accepted'
  if (progress?.voted.has(signer)) return 'voted'
  return progress?.held.has(signer) ? 'has it' : 'nothing'
}

function batchViewModel(session: Session, progress: BatchProgress): BatchViewModel {
  const { run, watcher } = session
  const { keys = [], initiator = -1 } = run.world.recorder.batches.get(progress.id) ?? {}
  const { id, majorityTimes, executed, isRepeated, ballot, phase, decided } = progress
  const { what, signers } = progress.arrived.best
  return {
    id,
    name: watcher.names.batch(id),
    keys,
    root: initiator,
    phase,
    ballot,
    majorityTimes,
    arrived: { what, count: signers.size },
    wait: decided === undefined ? waitOf(session, signers) : undefined,
    executed: executed.size,
    isRepeated,
    decided: decided ?? null,
  }
}

/**
 * Returns each host's parent in the tree of a batch, or null for the root and for hosts outside the
 * tree.
 */
function parentsIn({ run }: Session, batchId: Id): (number | null)[] {
  const { recorder, signerIndexes, hosts } = run.world
  const batch = recorder.batches.get(batchId)
  const manifest = recorder.manifests.get(batch?.epoch ?? 0)
  if (!batch || !manifest) return []
  const tree = treeOf(batchId, signerIndexes.indexIn(manifest, batch.initiator), manifest)
  return hosts.map(({ index }) => {
    const signerIndex = signerIndexes.indexIn(manifest, index)
    const parent = signerIndex < 0 ? undefined : tree.parentOf(signerIndex)
    return parent === undefined ? null : signerIndexes.hostOf(manifest, parent)
  })
}
