/**
 * An attacker that prepares, and then leaves. It names batches up to hours before they exist, shows
 * them and their certificates to some signers, and fills the others' tables with invented ids.
 * Whatever it leaves behind, the honest signers must then serve within a fixed time.
 */

import { bitmapOf } from '../../../src/lib/base/bitmap.js'
import { type Id, toHex } from '../../../src/lib/base/bytes.js'
import { END_EPOCH_AFTER_LOSS } from '../../../src/lib/protocol/core/membership/renewal-after-loss.js'
import type { Certificate } from '../../../src/lib/protocol/model/certificate.js'
import { isFence } from '../../../src/lib/protocol/model/dependency-keys.js'
import type { Message } from '../../../src/lib/protocol/model/message.js'
import { LIMITS } from '../../../src/lib/protocol/model/protocol-limits.js'
import { approve, makeReconfigurationTransaction } from '../../../src/lib/protocol/model/reconfiguration.js'
import { timeoutDigest } from '../../../src/lib/protocol/model/signed-statement-digests.js'
import { THRESHOLDS } from '../../../src/lib/protocol/model/thresholds.js'
import type { Batch, Transaction } from '../../../src/lib/protocol/model/transaction.js'
import { type Observer, type Script, until } from '../core/cluster.js'
import { DELTA_MS } from '../core/variation.js'
import type { Forger } from './forger.js'
import { Rigger } from './rigger.js'

const KEYS = ['prepared:0', 'prepared:1']
const MINUTE_MS = 60_000
/** Idle time costs processor time too, so most runs have little. */
const IDLE_MINUTES = [0, 0, 1, 1, 5, 15, 30, 180]
/** The time for a write on every key, and again for a change of epoch, in recovery timeouts. */
const BOUND_TIMEOUTS = 20

export class Preparer implements Observer {
  /** The honest signers that form a quorum with the attackers. The others are told less. */
  readonly #insiders: number[]
  readonly #outsiders: number[]
  /** The position from which each signer has last asked for an attacker's log. */
  readonly #cursors = new Map<string, number>()

  constructor(private readonly forger: Forger) {
    this.#outsiders = forger.dice.shuffled(forger.honest)
    this.#insiders = this.#outsiders.splice(0, forger.manifest.quorum - forger.liars.length)
  }

  onSent(from: number, to: number, message: Message): void {
    if (message.type === 'sync') this.#cursors.set(`${from} ${to}`, message.from)
  }

  *run(): Script {
    const { forger } = this
    const { cluster, dice } = forger
    const idleMs = Math.round(dice.pick(IDLE_MINUTES) * MINUTE_MS * (0.5 + dice.fraction()))
    const batches = Array.from({ length: dice.pick([1, 1, 2, 2, 4]) }, () =>
      forger.batch(forger.transaction(dice.pick([KEYS.slice(0, 1), KEYS.slice(1), [...KEYS]])), { afterMs: idleMs }),
    )
    // A TIMEOUT makes its receiver postpone votes, which the attackers need from the insiders.
    const warned = dice.chance(0.2) ? forger.honest : this.#outsiders
    for (const { id } of batches) for (const host of warned) if (dice.chance(0.7)) this.#mention([id], host)
    if (dice.chance(0.2)) this.#flood()
    yield idleMs
    const fence = dice.chance(0.7) && (yield* obtainFence(forger, this.#insiders))
    if (fence) batches.push(forger.batch(fence))
    this.#supply(batches)
    yield 4 * DELTA_MS
    for (const certificate of yield* this.#decideSome(batches))
      forger.send({ type: 'certificate', certificate }, this.#audience(0.7))
    yield dice.pick([0, 0, 0, 4 * DELTA_MS])
    if (dice.chance(0.8)) this.#flood()
    yield 1
    for (const host of forger.liars) cluster.kill(host)
    if (dice.chance(0.15)) yield dice.pick(IDLE_MINUTES) * MINUTE_MS
    yield* this.#checkService()
  }

  /** Returns the insiders, and each other honest signer with this chance. */
  #audience(chance: number): number[] {
    return [...this.#insiders, ...this.#outsiders.filter(() => this.forger.dice.chance(chance))]
  }

  /** Names batches in one of the kinds of message that need no proof of them. */
  #mention(ids: Id[], host: number, kind = this.forger.dice.pick(['timeout', 'timeout', 'prepare', 'page'])): void {
    const { forger } = this
    const { manifest, dice } = forger
    const liar = dice.pick(forger.liars)
    if (kind === 'page') {
      const from = this.#cursors.get(`${host} ${liar}`) ?? 0
      const page = { from, ids: ids.slice(0, LIMITS.idsPerPage), executed: from + ids.length, pruned: 0 }
      return forger.send({ type: 'page', ...page }, [host], liar)
    }
    const { crypto, blsSecretKey, self } = forger.keysOf(liar)
    for (const batchId of ids) {
      const signature = crypto.bls.sign(blsSecretKey, timeoutDigest(manifest, batchId, 1))
      const timeouts = { signers: bitmapOf(manifest.n, [self]), signature }
      const message: Message =
        kind === 'timeout'
          ? { type: 'timeout', batchId, ballot: 1, signature }
          : { type: 'prepare', batchId, ballot: 1, timeouts, signature: dice.bytes(64) }
      forger.send(message, [host], liar)
    }
  }

  /** Overfills the tables of fetches, held messages, attestations and invalid batches. */
  #flood(): void {
    const { forger } = this
    const { dice, manifest } = forger
    const invent = () => Array.from({ length: 2 * THRESHOLDS.mentionedBatches }, () => toHex(dice.bytes(32)))
    for (const host of forger.honest)
      for (const kind of ['timeout', 'prepare', 'page']) if (dice.chance(0.6)) this.#mention(invent(), host, kind)
    if (dice.chance(0.3))
      for (let i = 0; i <= THRESHOLDS.invalidBatches; i++)
        forger.supply(forger.batch(forger.transaction([]), { epoch: manifest.epoch + 1 }), forger.honest)
  }

  /** Two camps get opposite orders, so that the attackers' votes decide each pair. */
  #supply(batches: readonly Batch[]): void {
    const { forger } = this
    const { dice } = forger
    const order = dice.shuffled(batches)
    for (const [i, host] of this.#insiders.entries())
      for (const batch of i % 2 === 0 ? order : order.toReversed()) forger.supply(batch, [host])
    // Nobody votes on a fence until a quorum holds it.
    for (const host of this.#outsiders)
      for (const batch of dice.shuffled(batches))
        if (dice.chance(isFence(batch.keys) ? 0.95 : 0.1)) forger.supply(batch, [host])
  }

  /** Decides batches with the insiders alone, mostly each after the next one. */
  *#decideSome(batches: readonly Batch[]): Script<Certificate[]> {
    const { forger } = this
    const { dice } = forger
    const [rigger, share] = [new Rigger(forger, batches), dice.pick([0, 0.5, 1, 1, 1])]
    const orders = batches.flatMap((batch, i) => {
      const other = batches[(i + 1) % batches.length] ?? batch
      const aim = { batch, other, isBehind: other !== batch && dice.chance(0.95) }
      const order = dice.chance(share) && rigger.firstOrder(aim, false)
      return order ? [{ order, root: forger.hostOf(batch.initiator) }] : []
    })
    for (const { order, root } of orders) forger.send({ type: 'order', order }, this.#insiders, root)
    if (forger.manifest.hasLockRound) {
      yield* until(() => orders.every(({ order }) => forger.lock(order)), DELTA_MS)
      for (const { order, root } of orders) {
        const lock = forger.lock(order)
        if (lock) forger.send({ type: 'lock', batchId: order.batchId, lock }, this.#insiders, root)
      }
    }
    yield* until(() => orders.every(({ order }) => forger.slowCertificate(order)), 3 * DELTA_MS)
    return orders.flatMap(({ order }) => forger.slowCertificate(order) ?? [])
  }

  *#checkService(): Script {
    const { cluster, dice, honest, manifest } = this.forger
    const write = () => {
      for (const key of [...KEYS, 'untouched']) cluster.submit(dice.pick(honest), [key])
    }
    cluster.avoidByzantineSigners()
    for (const act of dice.shuffled([write, () => cluster.reconfigure('renew', 0)])) {
      act()
      yield* until(() => cluster.pending().length === 0, BOUND_TIMEOUTS * manifest.timing.recoveryTimeoutMs, 200)
      for (const text of cluster.pending()) cluster.report({ id: 'L1', text: `after the attackers have left, ${text}` })
    }
  }
}

/** Claims a loss of records, for which honest signers approve a new epoch (LOSS-33). */
export function* obtainFence(forger: Forger, approvers: readonly number[]): Script<Transaction | undefined> {
  const { cluster, manifest, dice } = forger
  const liar = dice.pick(forger.liars)
  const { crypto } = forger.keysOf(liar)
  const step = { type: 'renew', time: cluster.journalOf(dice.pick(forger.honest))?.epochs.renewedAt ?? 0 } as const
  const approvals = new Map<number, Uint8Array>()
  for (const { self, blsSecretKey } of forger.liars.map((host) => forger.keysOf(host)))
    approvals.set(self, approve(crypto.bls, manifest, step, blsSecretKey, 2))
  const collector: Observer = {
    onSent(from, to, message) {
      if (to === liar && message.type === 'renewal-approval') approvals.set(forger.keysOf(from).self, message.signature)
    },
  }
  cluster.observers.add(collector)
  for (const time of [END_EPOCH_AFTER_LOSS, step.time])
    forger.send({ type: 'renewal-request', epoch: manifest.epoch, time }, approvers, liar)
  const isApproved = yield* until(() => approvals.size >= manifest.quorum, DELTA_MS)
  cluster.observers.delete(collector)
  return isApproved ? makeReconfigurationTransaction(crypto, manifest, step, approvals, dice.bytes(16), 2) : undefined
}
