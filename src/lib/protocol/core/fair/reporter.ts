/**
 * Responds to a root signer that builds a batch: with a signed report of this signer's arrivals,
 * and with the reported transactions that the root lacks (protocol/fair-order.md, *Reports*).
 */
import { type Id, utf8 } from '../../../base/bytes.js'
import { sha256 } from '../../../base/hash.js'
import { RUN_BYTES, signReport } from '../../model/arrival-report.js'
import type { MessageOf } from '../../model/message.js'
import { LIMITS } from '../../model/protocol-limits.js'
import { prefixThatFits } from '../batching/transaction-selection.js'
import type { SignerContext } from '../shared-signer-state.js'
import type { ArrivalPool } from './arrival-pool.js'
import type { Turns } from './turns.js'

/** The shortest interval between two responses of one kind to one signer. */
const MIN_INTERVAL_MS = 1

export class Reporter {
  /** The latest request of each signer that has no response yet. */
  readonly #requests = new Map<number, MessageOf<'report-request'>>()
  #run: Uint8Array | undefined
  #sequence = 0

  constructor(
    private readonly ctx: SignerContext,
    private readonly pool: ArrivalPool,
    private readonly turns: Turns,
  ) {}

  onReportRequest(from: number, request: MessageOf<'report-request'>): void {
    const { manifest, journal, timers, now } = this.ctx
    if (request.epoch !== manifest.epoch) return
    this.#requests.set(from, request)
    if (request.after === null || journal.isExecuted(request.after)) this.#respond(from)
    else timers.setIfEarlier(`report ${from}`, now + manifest.timing.catchUpWaitMs, () => this.#respond(from))
  }

  onBatchesExecuted(): void {
    for (const [from, { after }] of this.#requests)
      if (after === null || this.ctx.journal.isExecuted(after)) this.#respond(from)
  }

  onBodiesRequest(from: number, { epoch, attempt, txIds }: MessageOf<'bodies-request'>): void {
    if (epoch !== this.ctx.manifest.epoch || !this.ctx.passesRateLimit('bodies', from, MIN_INTERVAL_MS)) return
    const held = txIds.flatMap((txId) => this.pool.get(txId) ?? [])
    const transactions = [...prefixThatFits(held, LIMITS.transactionsPerBatch)].map(({ transaction }) => transaction)
    this.ctx.sendImmediately(from, { type: 'bodies', epoch, attempt, transactions })
  }

  #respond(to: number): void {
    const { timers, now, self, isNonVoting } = this.ctx
    const request = this.#requests.get(to)
    if (!request) return
    // A report that lists nothing gives a root no choice.
    const { oldest } = this.pool
    const dueAt = oldest && to !== self ? this.turns.reportsAt(to, oldest.since) : now
    if (now < dueAt) return timers.set(`report ${to}`, Math.min(dueAt, this.turns.nextTurnAt), () => this.#respond(to))
    if (!this.ctx.passesRateLimit('report', to, MIN_INTERVAL_MS))
      return timers.set(`report ${to}`, now + MIN_INTERVAL_MS, () => this.#respond(to))
    this.#requests.delete(to)
    timers.clear(`report ${to}`)
    const { epoch, attempt } = request
    if (!isNonVoting) this.ctx.sendImmediately(to, { type: 'report', epoch, attempt, report: this.#nextReport(to) })
  }

  #nextReport(root: number): MessageOf<'report'>['report'] {
    const { crypto, manifest, options, self, now } = this.ctx
    const [txIds, timesUs]: [Id[], number[]] = [[], []]
    let upToUs = this.pool.nextTimeUs()
    for (const { txId, timeUs, transaction } of this.pool.arrivals) {
      // Only the next epoch can execute this transaction. The report ends before its arrival, so
      // that no later transaction overtakes it.
      if (!this.ctx.fitsEpoch(transaction)) {
        upToUs = timeUs - 1
        break
      }
      txIds.push(txId)
      timesUs.push(timeUs)
    }
    // Two starts of a signer never have the same readings of both of its clocks.
    this.#run ??= sha256(utf8(`${this.ctx.timeUs} ${now}`)).subarray(0, RUN_BYTES)
    const report = { signer: self, run: this.#run, sequence: this.#sequence++, root, upToUs, txIds, timesUs }
    return signReport(crypto.ed25519, manifest, options.linkSecretKey, report)
  }
}
