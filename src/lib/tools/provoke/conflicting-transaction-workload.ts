/**
 * Puts signers into the situations in which faults show: as the root signer of a batch, in a
 * conflict, and in a recovery. Default clients all use one signer, whose batches every signer
 * receives in the same order, so most attack strategies have nothing to act on without such a load.
 */
import { randomInt } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Id } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import { LOSS_DENOMINATOR } from '../../protocol/contract/signer-set.js'
import type { TimelineEvent, TimelineEventKind } from '../../protocol/diagnostics/batch-timeline.js'
import { coordinatorOf } from '../../protocol/model/signer-priority.js'
import { type Transaction, transactionId } from '../../protocol/model/transaction.js'
import { activeSigners } from '../cluster/cluster-folder.js'
import { statusOf } from '../cluster/local/launch-signers.js'
import { type ClusterFaults, faultsInEpoch, readFaults } from '../cluster/local/saved-network-faults.js'
import type { ClusterConnection } from '../cluster/open-cluster-client.js'

/** Only a few turns are in flight, so a slow machine gets no backlog, and a silent signer stops no other. */
const CONCURRENT_TURNS = 4
/**
 * In a conflict, each link of a root signer gets a random delay up to this, so that the signers
 * receive the batches in different orders. As much again leaves time to interrupt a root signer.
 */
const DELAY_MS = 200
/** Longer than any delay of a root signer, but shorter than the default hop timeout. */
const COORDINATOR_DELAY_MS = 3 * DELAY_MS
const POLL_MS = 40
/** A round ends after this many recovery timeouts, even if transactions are still in flight. */
const ROUND_TIMEOUTS = 3
/** Signers wait longer after slow rounds, and an interruption must outlast their wait. */
const RECOVERY_TIMEOUTS = 5
const MAX_ROUND_MS = 300_000
/**
 * After so many recovery timeouts, a signer ends the injected faults by itself, in case this process
 * is gone. Both outlast the waits of a round. The loss ends first, so that it is excused throughout.
 */
const EXPIRY_TIMEOUTS = { loss: RECOVERY_TIMEOUTS + 1, other: ROUND_TIMEOUTS + RECOVERY_TIMEOUTS + 3 }

/** A transaction in flight, and the signer to which it was submitted. */
interface Submitted {
  root: number
  txId: Id
}

/** A batch to be recovered. Its root signer and the coordinator of ballot 1 send no promise to anybody. */
export interface Recovery {
  batchId: Id
  root: number
  coordinator: number
}

/**
 * What a recovery did to a signer. It was `spared` if it had no accept to report in a promise, and
 * `absent` if it has not voted or does not respond, so that a further recovery would not reach it either.
 */
export type RecoveryOutcome = 'reached' | 'spared' | 'absent'

/** Signers are given by their numbers in the cluster. */
export class ConflictingLoad {
  /** The number of transactions submitted so far. */
  submitted = 0
  /** The signers whose messages were dropped to force a recovery. */
  readonly interrupted = new Set<number>()
  #rounds = 0

  /** Transactions conflict if `newTransaction` got the same number. `signal` ends the current round early. */
  constructor(
    private readonly connection: ClusterConnection,
    private readonly newTransaction: (round: number) => Transaction,
    private readonly signal: AbortSignal,
  ) {}

  /**
   * Gives each of `roots` a turn as the root signer, without a conflict, and calls `onTurn` after each
   * one whose transaction was executed. With `isPatient`, it waits long enough for a busy signer.
   */
  async takeTurns(roots: readonly number[], onTurn: (root: number) => void, isPatient = false): Promise<void> {
    const { hopTimeoutMs } = this.connection.manifest.timing
    const waiting = [...roots]
    // A signer would put simultaneous transactions into one batch, which has only one tree.
    const busyUntil = new Map<number, number>()
    const work = async (): Promise<void> => {
      for (let root = waiting.shift(); root !== undefined && !this.signal.aborted; root = waiting.shift()) {
        while (performance.now() < (busyUntil.get(root) ?? 0) && !this.signal.aborted) await sleep(POLL_MS)
        const until = performance.now() + hopTimeoutMs
        busyUntil.set(root, until)
        const executed = await this.#submit([root], isPatient ? ROUND_TIMEOUTS : 1).finished.catch(ignoreFailure)
        if (busyUntil.get(root) === until) busyUntil.delete(root)
        if (executed) onTurn(root)
      }
    }
    await Promise.all(Array.from({ length: CONCURRENT_TURNS }, work))
  }

  /**
   * Submits conflicting transactions through `roots`, and returns those of them that had to order
   * their batch on the slow path. With `isEven`, all links have the same delay. Can throw `REJECTED`.
   */
  conflict(roots: readonly number[], isEven = false): Promise<number[]> {
    return this.#withDelays(
      roots,
      [],
      () => (isEven ? DELAY_MS / 2 : randomInt(DELAY_MS)),
      async () => {
        const { submitted, finished } = this.#submit(roots, ROUND_TIMEOUTS)
        await finished
        const timelines = await Promise.all(submitted.map(({ root, txId }) => this.#timelineAt(root, txId)))
        return roots.filter((_, i) => timelines[i]?.steps.includes('ordered'))
      },
    )
  }

  /**
   * A conflict in which one root signer's messages are dropped after its order or its lock, so that
   * the others accept, miss the certificate and start a second ballot. Returns undefined if no recovery
   * that `isWanted` has begun. The links are restored afterwards. Can throw `REJECTED`.
   */
  forceRecovery(roots: readonly number[], isWanted: (recovery: Recovery) => boolean): Promise<Recovery | undefined> {
    const others = activeSigners(this.connection.folder.read()).flatMap(({ index }) =>
      roots.includes(index) ? [] : index,
    )
    return this.#withDelays(
      roots,
      others,
      () => DELAY_MS + randomInt(DELAY_MS),
      async () => {
        const { submitted, finished } = this.#submit(roots, ROUND_TIMEOUTS)
        const recovery = await this.#firstToOrder(submitted, finished, isWanted)
        if (!recovery) return finished.then(() => undefined)
        this.interrupted.add(recovery.root)
        try {
          if (this.connection.manifest.hasLockRound) await this.#awaitLock(recovery)
          // The order or the lock leaves only after it is on disk, and must not be dropped itself.
          await sleep(POLL_MS)
          await this.#disturbLinks(recovery.root, () => DELAY_MS, LOSS_DENOMINATOR)
          return (await this.#awaitPromises(recovery, roots)) ? recovery : undefined
        } finally {
          await this.#isolate(recovery.root)
        }
      },
    )
  }

  /** Returns the outcome for each of `signers`, or none if the load is aborted. */
  async outcomesOf(recovery: Recovery, signers: readonly number[]): Promise<RecoveryOutcome[]> {
    const outcomes = Promise.all(signers.map((signer) => this.#outcomeOf(recovery, signer)))
    return (await untilAborted(outcomes, this.signal)) ?? []
  }

  /** With a lock round, a signer is also spared if it has promised before the lock arrived. */
  async #outcomeOf({ batchId, root, coordinator }: Recovery, signer: number): Promise<RecoveryOutcome> {
    const { client, manifest } = this.connection
    if (signer === root || signer === coordinator) return 'spared'
    // A signer that is down refuses the connection at once, but a busy one may need seconds.
    const request = client.timeline(batchId, { from: signer, timeoutMs: this.#timeoutsMs(ROUND_TIMEOUTS) })
    const events = (await request.catch(ignoreFailure))?.moments ?? []
    if (!events.some(({ what }) => what === 'voted')) return 'absent'
    return !manifest.hasLockRound || hasPromisedAfterAccept(events) ? 'reached' : 'spared'
  }

  /**
   * Waits a limited time for the signers to catch up after a forced recovery has cut their links.
   * Until they have, the next command would find a cluster without a quorum.
   */
  async awaitCaughtUp(): Promise<void> {
    if (this.interrupted.size === 0) return
    const { client, folder } = this.connection
    const deadline = performance.now() + this.#timeoutsMs(ROUND_TIMEOUTS)
    for (let waiting = activeSigners(folder.read()); performance.now() < deadline; await sleep(POLL_MS)) {
      const statuses = await Promise.all(waiting.map((signer) => statusOf(client, signer)))
      waiting = waiting.filter((_, i) => statuses[i]?.health === 'behind' || statuses[i]?.health === 'no quorum')
      if (waiting.length === 0) return
    }
  }

  #timeoutsMs(recoveryTimeouts: number): number {
    return Math.min(MAX_ROUND_MS, recoveryTimeouts * this.connection.manifest.timing.recoveryTimeoutMs)
  }

  /** `finished` resolves with the number of executed transactions, or with undefined if the load is aborted. */
  #submit(
    roots: readonly number[],
    timeouts: number,
  ): { submitted: Submitted[]; finished: Promise<number | undefined> } {
    const { client, manifest } = this.connection
    const timeoutMs = this.#timeoutsMs(timeouts)
    const round = ++this.#rounds
    const requests = roots.map((root) => ({ root, transaction: this.newTransaction(round) }))
    this.submitted += requests.length
    const results = requests.map(({ root, transaction }) => client.submit(transaction, { to: root, timeoutMs }))
    const finished = untilAborted(Promise.allSettled(results).then(countExecuted), this.signal)
    // A round can end before its transactions have.
    finished.catch(() => {})
    const submitted = requests.map(({ root, transaction }) => ({
      root,
      txId: transactionId(manifest.clusterId, transaction),
    }))
    return { submitted, finished }
  }

  /** Waits for a root signer that has sent its order and has no certificate yet, until the round ends. */
  async #firstToOrder(
    submitted: readonly Submitted[],
    finished: Promise<unknown>,
    isWanted: (recovery: Recovery) => boolean,
  ): Promise<Recovery | undefined> {
    let isFinished = false
    const finish = (): void => {
      isFinished = true
    }
    finished.then(finish, finish)
    for (; !isFinished; await sleep(POLL_MS)) {
      const timelines = await Promise.all(submitted.map(({ root, txId }) => this.#timelineAt(root, txId)))
      for (const { batchId, signer: root, steps } of timelines.flatMap((timeline) => timeline ?? [])) {
        const recovery = { batchId, root, coordinator: this.#coordinatorOf(batchId, root) }
        if (steps.includes('ordered') && !isDecided(steps) && isWanted(recovery)) return recovery
      }
    }
    return undefined
  }

  /**
   * With a lock round, signers accept only when they receive the lock, and not after a promise. The
   * coordinator of ballot 1 is therefore delayed, or its request for promises would usually arrive first.
   */
  async #awaitLock({ batchId, root, coordinator }: Recovery): Promise<void> {
    await this.#disturbLinks(coordinator, () => COORDINATOR_DELAY_MS, 0)
    const deadline = performance.now() + this.#timeoutsMs(1)
    for (; !this.signal.aborted && performance.now() < deadline; await sleep(POLL_MS)) {
      const { steps = [] } = (await this.#timelineAt(root, batchId)) ?? {}
      // With direct signatures (LOCK-19), the others form the lock, and would decide with the root signer's accept.
      const isDirect = steps.includes('endorsement sent')
      if (isDirect || steps.includes('lock seen') || isDecided(steps)) return
    }
  }

  /** Returns false if the batch is decided without a recovery, or nothing happens in time. */
  async #awaitPromises({ batchId, root, coordinator }: Recovery, roots: readonly number[]): Promise<boolean> {
    const { hopTimeoutMs } = this.connection.manifest.timing
    const witnesses = [...new Set([coordinator, ...roots])].filter((signer) => signer !== root)
    const deadline = performance.now() + this.#timeoutsMs(RECOVERY_TIMEOUTS)
    let promisedAt: number | undefined
    for (; !this.signal.aborted && performance.now() < deadline; await sleep(DELAY_MS)) {
      const timelines = await Promise.all(witnesses.map((signer) => this.#timelineAt(signer, batchId)))
      if (timelines.some((timeline) => timeline?.steps.includes('promised'))) promisedAt ??= performance.now()
      if (timelines.every((timeline) => timeline && isDecided(timeline.steps))) break
      // Without the interrupted signer, the others may be too few to finish the ballot.
      if (promisedAt !== undefined && performance.now() > promisedAt + 2 * hopTimeoutMs) break
    }
    return promisedAt !== undefined
  }

  async #timelineAt(signer: number, id: Id): Promise<{ signer: number; batchId: Id; steps: string[] } | undefined> {
    const timeline = await this.connection.client.timeline(id, { from: signer, timeoutMs: 1000 }).catch(ignoreFailure)
    return timeline && { signer, batchId: timeline.batchId, steps: timeline.moments?.map(({ what }) => what) ?? [] }
  }

  #coordinatorOf(batchId: Id, root: number): number {
    const { manifest, numbering } = this.connection
    const numbers = manifest.signers.map((_, index) => numbering.numberOf(manifest, index))
    return numbers[coordinatorOf(manifest, { id: batchId, initiator: numbers.indexOf(root) }, 1)] ?? root
  }

  /**
   * Delays the messages of `roots` during the work. A signer reports nobody as late while it has
   * temporary faults, so the `bystanders` get some too, which are equal to their stored ones.
   */
  async #withDelays<T>(
    roots: readonly number[],
    bystanders: readonly number[],
    delayMs: () => number,
    work: () => Promise<T>,
  ): Promise<T> {
    try {
      await Promise.all([
        this.#inject({}, bystanders, this.#timeoutsMs(EXPIRY_TIMEOUTS.other)),
        ...roots.map((root) => this.#disturbLinks(root, delayMs, 0)),
      ])
      return await work()
    } finally {
      // The links are restored now, but delayed messages are still on their way.
      await this.#inject({}, [...roots, ...bystanders], this.connection.manifest.timing.hopTimeoutMs)
    }
  }

  /** Delays or drops a signer's outgoing messages. */
  #disturbLinks(from: number, delayMs: () => number, lossPerMille: number): Promise<void> {
    const { signers } = this.connection.folder.read()
    const links = signers.map(({ index: to }) => ({ from, to, delayMs: delayMs(), lossPerMille }))
    return this.#inject({ links }, [from], this.#timeoutsMs(EXPIRY_TIMEOUTS[lossPerMille > 0 ? 'loss' : 'other']))
  }

  /**
   * Cuts a signer's links until the round ends. Nothing is owed over a link that was down, so the
   * messages that this load has dropped do not count as that signer's omissions.
   */
  #isolate(signer: number): Promise<void> {
    const { folder } = this.connection
    const all = activeSigners(folder.read()).map(({ index }) => index)
    const { partition } = readFaults(folder)
    const groups = (partition.length > 0 ? partition : [all]).map((group) => group.filter((one) => one !== signer))
    return this.#inject({ partition: [...groups, [signer]] }, all, this.#timeoutsMs(EXPIRY_TIMEOUTS.loss))
  }

  /** Gives the signers temporary faults. The cluster's stored faults do not change. */
  async #inject(faults: Partial<ClusterFaults>, signers: readonly number[], durationMs: number): Promise<void> {
    const { client, folder, manifest } = this.connection
    const [record, all] = [folder.read(), { ...readFaults(folder), ...faults }]
    await Promise.all(
      record.signers
        .filter(({ index }) => signers.includes(index))
        .map((one) =>
          client
            .setFaults(one.index, faultsInEpoch(all, one, record, manifest), undefined, durationMs)
            .catch(ignoreFailure),
        ),
    )
  }
}

function isDecided(steps: readonly string[]): boolean {
  return steps.includes('locked') || steps.includes('certified')
}

/** Leaves out the ballots that the signer coordinated, because it sent their accepts and promises to nobody. */
function hasPromisedAfterAccept(events: readonly TimelineEvent[]): boolean {
  const ballotsOf = (kind: TimelineEventKind): number[] =>
    events.filter(({ what }) => what === kind).map(({ ballot = 0 }) => ballot)
  const coordinated = ballotsOf('prepared')
  const sent = (kind: TimelineEventKind): number[] => ballotsOf(kind).filter((ballot) => !coordinated.includes(ballot))
  return Math.min(...sent('accepted')) < Math.max(...sent('promised'))
}

/** A Byzantine signer may reject a valid transaction, so a rejection is thrown only if nothing was executed. */
function countExecuted(results: readonly PromiseSettledResult<unknown>[]): number {
  const errors = results.flatMap((result): unknown[] => (result.status === 'rejected' ? [result.reason] : []))
  errors.forEach(ignoreFailure)
  const rejection = errors.find((error) => error instanceof MusigError && error.code === 'REJECTED')
  if (rejection && errors.length === results.length) throw rejection
  return results.length - errors.length
}

/** Ignores an operating error: one signer that does not respond must not end the load. */
function ignoreFailure(error: unknown): undefined {
  if (error instanceof MusigError) return undefined
  throw error
}

/** Waits for the work, but no longer than until the signal aborts. */
function untilAborted<T>(work: Promise<T>, signal: AbortSignal): Promise<T | undefined> {
  return new Promise((resolve, reject) => {
    const giveUp = (): void => resolve(undefined)
    if (signal.aborted) giveUp()
    signal.addEventListener('abort', giveUp)
    work.then(resolve, reject).finally(() => signal.removeEventListener('abort', giveUp))
  })
}
