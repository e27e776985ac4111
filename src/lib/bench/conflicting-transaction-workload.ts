/**
 * Rounds of conflicting transactions, submitted through several signers at the same moment. Default
 * clients all use one signer, whose batches every signer receives in the same order, so most attack
 * strategies have nothing to act on without such a load.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Id } from '../base/bytes.js'
import { MusigError } from '../base/errors.js'
import type { ClusterRecord } from '../cluster/cluster-folder.js'
import { sendFaults } from '../cluster/local/inject-network-faults.js'
import { faultsInEpoch, readFaults } from '../cluster/local/saved-network-faults.js'
import type { ClusterConnection } from '../cluster/open-cluster-client.js'
import { LOSS_DENOMINATOR } from '../contract/signer-set.js'
import { coordinatorOf } from '../core/model/signer-priority.js'
import { type Transaction, transactionId } from '../core/model/transaction.js'

/** The most honest signers that get a transaction in one round. */
const MAX_HONEST_ROOTS = 6
/** The link delay that leaves time to interrupt a root signer between order and certificate. */
const DELAY_MS = 200
const POLL_MS = 40
/** A round ends after this many recovery timeouts, even if transactions are still in flight. */
const ROUND_TIMEOUTS = 3
/** Signers wait longer after slow rounds, and an interruption must outlast their wait. */
const RECOVERY_ROUND_TIMEOUTS = 8
const MAX_ROUND_MS = 300_000

/** The signers that take part, by their numbers in the cluster. */
export interface Participants {
  honest: readonly number[]
  byzantine: readonly number[]
}

/** A transaction in flight, and the signer to which it was submitted. */
interface Submitted {
  root: number
  txId: Id
}

export class ConflictingLoad {
  /** The number of transactions submitted so far. */
  submitted = 0
  /** The honest signers whose messages were dropped to force a recovery. */
  readonly interrupted = new Set<number>()
  #rounds = 0

  /** `newTransaction` gets the number of the round. `signal` ends the current round early. */
  constructor(
    private readonly connection: ClusterConnection,
    private readonly participants: Participants,
    private readonly newTransaction: (round: number) => Transaction,
    private readonly signal: AbortSignal,
  ) {}

  /** Submits one transaction through each of several signers. Can throw `REJECTED`. */
  async round(): Promise<void> {
    await this.#submit(this.#nextRoots(), ROUND_TIMEOUTS).finished
  }

  /**
   * A round in which an honest root signer's messages are dropped from its order on, so that the
   * others accept the order, miss the certificate and start a second ballot. The links are restored
   * afterwards. Only for test clusters. Can throw `REJECTED`.
   */
  async roundWithRecovery(): Promise<void> {
    const { folder } = this.connection
    const record = folder.read()
    const roots = this.#nextRoots()
    try {
      await Promise.all(roots.map((root) => this.#disturbLinks(record, root, 0)))
      const { submitted, finished } = this.#submit(roots, RECOVERY_ROUND_TIMEOUTS)
      const honest = submitted.filter(({ root }) => this.participants.honest.includes(root))
      const root = await this.#firstToOrder(honest, finished)
      if (root !== undefined) {
        // The order leaves only after it is on disk, and must not be dropped itself.
        await sleep(POLL_MS)
        await this.#disturbLinks(record, root, LOSS_DENOMINATOR)
        this.interrupted.add(root)
      }
      await finished
    } finally {
      const disturbed = record.signers.filter(({ index }) => roots.includes(index))
      await sendFaults(folder, record, disturbed)
    }
  }

  /** All Byzantine signers and some honest ones, in an order that changes with each round. */
  #nextRoots(): number[] {
    const { honest, byzantine } = this.participants
    const round = this.#rounds++
    return rotate([...byzantine, ...rotate(honest, round).slice(0, MAX_HONEST_ROOTS)], round)
  }

  #submit(roots: readonly number[], timeouts: number): { submitted: Submitted[]; finished: Promise<unknown> } {
    const { client, manifest } = this.connection
    const timeoutMs = Math.min(MAX_ROUND_MS, timeouts * manifest.timing.recoveryTimeoutMs)
    const requests = roots.map((root) => ({ root, transaction: this.newTransaction(this.#rounds) }))
    this.submitted += requests.length
    const results = requests.map(({ root, transaction }) =>
      client.submit(transaction, { to: root, timeoutMs }).catch((error: unknown) => {
        // A Byzantine signer may delay or reject a transaction, and the load continues anyway.
        const isInvalid = error instanceof MusigError && error.code === 'REJECTED'
        if (!(error instanceof MusigError) || (isInvalid && this.participants.honest.includes(root))) throw error
      }),
    )
    return {
      submitted: requests.map(({ root, transaction }) => ({
        root,
        txId: transactionId(manifest.clusterId, transaction),
      })),
      finished: untilAborted(Promise.all(results), this.signal),
    }
  }

  /** The first root signer that sends an order for its batch; undefined if the round ends first. */
  async #firstToOrder(submitted: readonly Submitted[], finished: Promise<unknown>): Promise<number | undefined> {
    let isFinished = false
    const finish = (): void => {
      isFinished = true
    }
    finished.then(finish, finish)
    while (!isFinished) {
      const ordering = await Promise.all(submitted.map((one) => this.#awaitsAccepts(one)))
      const found = submitted[ordering.indexOf(true)]
      if (found) return found.root
      await sleep(POLL_MS)
    }
    return undefined
  }

  /** Whether a root signer has sent the order for its batch and has no certificate yet. */
  async #awaitsAccepts({ root, txId }: Submitted): Promise<boolean> {
    const timeline = await this.connection.client.timeline(txId, { from: root, timeoutMs: 1000 }).catch(ignoreFailure)
    if (!timeline || this.#hasByzantineCoordinator(timeline.batchId, root)) return false
    const steps = timeline.moments?.map(({ what }) => what) ?? []
    return steps.includes('ordered') && !steps.includes('locked') && !steps.includes('certified')
  }

  /** A Byzantine coordinator of ballot 1 sends no promise, so that recovery would prove nothing. */
  #hasByzantineCoordinator(batchId: Id, root: number): boolean {
    const { manifest, numbering } = this.connection
    const numbers = manifest.signers.map((_, index) => numbering.numberOf(manifest, index))
    const coordinator = coordinatorOf(manifest, { id: batchId, initiator: numbers.indexOf(root) }, 1)
    return this.participants.byzantine.includes(numbers[coordinator] ?? -1)
  }

  /** Delays or drops a signer's outgoing messages. The cluster's stored faults do not change. */
  async #disturbLinks(record: ClusterRecord, from: number, lossPerMille: number): Promise<void> {
    const { client, folder, manifest } = this.connection
    const signer = record.signers[from]
    if (!signer) return
    const links = record.signers.map(({ index: to }) => ({ from, to, delayMs: DELAY_MS, lossPerMille }))
    const faults = faultsInEpoch({ ...readFaults(folder), links }, signer, record, manifest)
    await client.setFaults(from, faults).catch(ignoreFailure)
  }
}

/** Ignores an operating error: one signer that does not respond must not end the load. */
function ignoreFailure(error: unknown): undefined {
  if (error instanceof MusigError) return undefined
  throw error
}

/** Waits for the work, but no longer than until the signal aborts. */
function untilAborted(work: Promise<unknown>, signal: AbortSignal): Promise<unknown> {
  return new Promise((resolve, reject) => {
    if (signal.aborted) resolve(undefined)
    signal.addEventListener('abort', resolve)
    work.then(resolve, reject).finally(() => signal.removeEventListener('abort', resolve))
  })
}

function rotate(signers: readonly number[], by: number): number[] {
  const first = by % Math.max(1, signers.length)
  return [...signers.slice(first), ...signers.slice(0, first)]
}
