/**
 * Builds the view model of the play page: the state of a run at one instant, as plain data that the
 * worker can send to the page.
 */
import type { Id } from '../base/bytes.js'
import { treeOf } from '../core/model/aggregation-tree.js'
import type { Execution } from '../simulator/history-of-simulated-run.js'
import { type FinalOrder, finalOrder } from '../simulator/read-final-order.js'
import { historyOf } from '../simulator/set-up-simulation.js'
import type { Session } from './interactive-session.js'
import { type Check, checksOf } from './invariant-checks.js'
import { drawOrderDiagram } from './order-diagram.js'
import { getSignerDetails, type SignerDetails } from './signer-details.js'
import type { BatchProgress, LogLine } from './simulation-observer.js'

/** A signer's progress with the selected batch. */
export type BatchStage = 'nothing' | 'has it' | 'voted' | 'accepted' | 'executed'

/**
 * Signers are labelled with their batches only up to this many signers and `MAX_LABELS` batches.
 */
export const MAX_LABELLED = 9
const MAX_LABELS = 4

/** The displayed state of a signer, or of a peer (numbered from n upwards). */
export interface SignerViewModel {
  /** `absent` means that the node has not joined yet. */
  readonly state: 'up' | 'down' | 'absent'
  readonly isByzantine: boolean
  readonly isConvicted: boolean
  readonly part: BatchStage
  readonly executed: number
  /**
   * The signer's arrival order (`saw`) and execution order (`log`), if there is room to draw them.
   */
  readonly labels?: { readonly saw: string; readonly log: string }
}

/** A displayed message in flight. */
export interface MessageViewModel {
  readonly from: number
  readonly to: number
  readonly leavesAt: number
  readonly arrivesAt: number
  readonly mark: number
  /**
   * Whether the message is highlighted, because it concerns the selected batch or no specific
   * batch.
   */
  readonly isMeant: boolean
}

export interface BatchViewModel {
  readonly id: Id
  readonly name: string
  readonly keys: readonly string[]
  readonly root: number
  readonly phase: string
  readonly ballot: number
  readonly held: number
  readonly voted: number
  readonly accepted: number
  readonly executed: number
  /** Whether the batch contains only transactions that were already executed. */
  readonly isRepeated: boolean
  readonly decided: 'fast' | number | null
}

/** A group of signers whose key logs are all equal. */
export interface LogGroup {
  readonly signers: readonly number[]
  readonly logs: readonly { readonly key: string; readonly batches: readonly string[] }[]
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
  readonly signers: readonly SignerViewModel[]
  readonly cuts: readonly (readonly [number, number])[]
  readonly batches: readonly BatchViewModel[]
  /** The selected batch. `parents` holds each signer's parent in that batch's tree. */
  readonly meant: Id | null
  readonly parents: readonly (number | null)[]
  readonly lines: readonly LogLine[]
  readonly logs: readonly LogGroup[]
  readonly order: FinalOrder & { readonly names: readonly string[] }
  readonly checks: readonly Check[]
  readonly known: SignerDetails | null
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

export function buildFrame(session: Session, { batchId }: UserSelection): Frame {
  const selected = selectedBatchId(session, batchId)
  return {
    nowMs: session.now,
    flights: session.watcher.flightsAt(session.now).map(({ from, to, leavesAt, arrivesAt, mark, batchId: about }) => ({
      from,
      to,
      leavesAt,
      arrivesAt,
      mark,
      isMeant: about === undefined || about === selected,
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
    signers: world.hosts.map(({ index, isUp, incarnation }) => ({
      state: isUp ? 'up' : incarnation === 0 ? 'absent' : 'down',
      isByzantine: session.byzantineSigners.has(index),
      isConvicted: watcher.provablyFaulty.has(index),
      part: stageOf(progress, index),
      executed: world.recorder.signers[index]?.executed.length ?? 0,
      ...labelsOf(session, index),
    })),
    cuts: world.faultInjector.cut,
    batches: [...watcher.batches.values()].map((one) => batchViewModel(session, one)),
    meant: selected ?? null,
    parents: selected === undefined ? [] : parentsIn(session, selected),
    lines: watcher.lines,
    logs: groupByLogs(session),
    order: { ...order, names: order.batches.map(({ batchId: id }) => watcher.names.batch(id)) },
    checks: checksOf(session, history),
    known: signer === undefined ? null : getSignerDetails(session, signer),
    why: (why && selected !== undefined && drawOrderDiagram(session, selected)) || null,
  }
}

function selectedBatchId({ watcher }: Session, wanted: Id | undefined): Id | undefined {
  if (wanted !== undefined && watcher.batches.has(wanted)) return wanted
  return [...watcher.batches.keys()].at(-1)
}

function labelsOf({ run, watcher }: Session, signer: number): Pick<SignerViewModel, 'labels'> {
  const { signers, batches } = run.world.recorder
  const { arrivals = [], executed = [] } = signers[signer] ?? {}
  if (signers.length > MAX_LABELLED || batches.size > MAX_LABELS) return {}
  // Use non-breaking spaces, so that lines break only between names.
  const list = (ids: readonly Id[]) => ids.map((id) => watcher.names.batch(id).replaceAll(' ', '\u00a0')).join(' ')
  // With fair order, the arrival of transactions counts instead of the arrival of batches.
  const { arrivalRecorder } = run.world
  const received = [...(arrivalRecorder?.history.signers.get(signer)?.receivedMs.keys() ?? [])]
  if (received.length > MAX_LABELS) return {}
  const saw = arrivalRecorder ? received.map((txId) => watcher.names.transaction(txId)).join(' ') : list(arrivals)
  return { labels: { saw, log: list(appliedIn(executed)) } }
}

function stageOf(progress: BatchProgress | undefined, signer: number): BatchStage {
  if (progress?.executed.has(signer)) return 'executed'
  if (progress?.accepted.has(signer)) return 'accepted'
  if (progress?.voted.has(signer)) return 'voted'
  return progress?.held.has(signer) ? 'has it' : 'nothing'
}

function batchViewModel({ run, watcher }: Session, progress: BatchProgress): BatchViewModel {
  const { keys = [], initiator = -1 } = run.world.recorder.batches.get(progress.id) ?? {}
  const { id, held, voted, accepted, executed, isRepeated, ballot, phase, decided } = progress
  return {
    id,
    name: watcher.names.batch(id),
    keys,
    root: initiator,
    phase,
    ballot,
    held: held.size,
    voted: voted.size,
    accepted: accepted.size,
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

/**
 * Returns the executed batches that applied at least one transaction, which excludes pure
 * duplicates.
 */
function appliedIn(executed: readonly Execution[]): Id[] {
  return executed.filter(({ applied }) => applied.length > 0).map(({ batchId }) => batchId)
}

/** Groups the honest nodes by their key logs, so that nodes with the same order share one row. */
function groupByLogs({ run, watcher, byzantineSigners }: Session): LogGroup[] {
  const { recorder, hosts } = run.world
  const groups = new Map<Id, { signers: number[]; logs: Map<string, string[]> }>()
  for (const { signer, executed } of recorder.signers) {
    if (byzantineSigners.has(signer) || hosts[signer]?.incarnation === 0) continue
    const digest = executed.at(-1)?.orderDigest ?? ''
    const known = groups.get(digest)
    if (known) {
      known.signers.push(signer)
      continue
    }
    const logs = new Map<string, string[]>()
    for (const batchId of appliedIn(executed))
      for (const key of recorder.batches.get(batchId)?.keys ?? [])
        logs.set(key, [...(logs.get(key) ?? []), watcher.names.batch(batchId)])
    groups.set(digest, { signers: [signer], logs })
  }
  return [...groups.values()].map(({ signers, logs }) => ({
    signers,
    logs: [...logs].sort(([a], [b]) => (a < b ? -1 : 1)).map(([key, batches]) => ({ key, batches })),
  }))
}
