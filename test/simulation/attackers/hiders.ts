/**
 * Attackers that keep some honest signers behind the others. They sign no results, so a client's
 * verified result needs those signers too.
 */
import type { Id } from '../../../src/lib/base/bytes.js'
import { batchIdOf, type Message } from '../../../src/lib/protocol/model/message.js'
import { type Cluster, honestHosts, type Observer, type Script, spawn } from '../core/cluster.js'
import type { Dice } from '../dice.js'
import { ATTACKED_KEY } from './stayer.js'

/** These would show a signer what the attackers have really executed. */
const TRUE_LOG: ReadonlySet<Message['type']> = new Set(['sync', 'page', 'have', 'heard', 'certified'])
const STEPS: ReadonlySet<Message['type']> = new Set(['propose', 'order', 'lock'])
/** A victim gives a log up after this long, so the attackers then turn to the next one. */
const TURN_MS = 24_000
const PAGE_MS = 500

/** Returns so many honest signers that the others are no majority, beginning with the `first`. */
function victimsOf(cluster: Cluster, first: number): number[] {
  const honest = honestHosts(cluster)
  const count = honest.length - Math.floor(cluster.manifest.n / 2)
  return [...honest, ...honest].slice(first % honest.length).slice(0, count)
}

function isOfAttacker(cluster: Cluster, holder: number, batchId: Id | undefined): boolean {
  const journal = cluster.journalOf(holder)
  const initiator = journal?.get(batchId ?? '')?.batch.initiator
  return journal !== undefined && cluster.byzantine.has(cluster.hostsOf(journal.manifest)[initiator ?? -1] ?? -1)
}

/** They feed their victims endless invented logs, and hide batches that later writes depend on. */
export class FalseLogs implements Observer {
  #victims: number[] = []
  /** For each link from an honest signer, the position from which it has last requested the log. */
  readonly #cursors = new Map<string, number>()

  constructor(
    private readonly cluster: Cluster,
    private readonly dice: Dice,
  ) {}

  *run(): Script {
    const { cluster, dice } = this
    const [hidden, repeatMs] = [dice.pick([1, 1, 4, 20]), dice.pick([2000, 6000, TURN_MS])]
    for (let turn = 0, { epoch } = cluster.manifest; cluster.manifest.epoch === epoch; turn++) {
      this.#victims = victimsOf(cluster, turn)
      for (const victim of this.#victims)
        for (const liar of cluster.byzantine) spawn(cluster, this.#sendPages(liar, victim))
      for (let ms = 0; ms < TURN_MS; ms += repeatMs) {
        spawn(cluster, this.#hide(`rare:${turn}:${ms}`, hidden))
        yield repeatMs
      }
    }
  }

  *#sendPages(liar: number, victim: number): Script {
    const { cluster, dice } = this
    cluster.inject(liar, victim, { type: 'sync', executed: 2 ** 30, digest: 'e'.repeat(64), from: 0 })
    const from = this.#cursors.get(`${victim} ${liar}`) ?? 0
    const surplus = dice.pick([0, 2 ** 20])
    for (const ids: Id[] = []; ids.length < TURN_MS / PAGE_MS; yield PAGE_MS) {
      ids.push(String(ids.length).padStart(64, 'e'))
      cluster.inject(liar, victim, {
        type: 'page',
        from,
        ids: [...ids],
        executed: from + ids.length + surplus,
        pruned: 0,
      })
    }
  }

  *#hide(key: string, count: number): Script {
    const { cluster, dice } = this
    const liar = dice.pick([...cluster.byzantine])
    for (let i = 0; i < count; i++, yield 50) cluster.submitOwn(liar, [key], 1)
    // Votes name a recent batch, and the victims would then fetch it by its id.
    yield 2 * cluster.manifest.timing.reachBackMs
    const others = honestHosts(cluster).filter((host) => !this.#victims.includes(host))
    cluster.submit(dice.pick(others), [ATTACKED_KEY, key])
  }

  onSent(from: number, to: number, message: Message): void {
    if (message.type === 'sync') this.#cursors.set(`${from} ${to}`, message.from)
  }

  intercept(from: number, to: number, message: Message): boolean {
    if (TRUE_LOG.has(message.type)) return true
    return this.#victims.includes(to) && isOfAttacker(this.cluster, from, batchIdOf(message))
  }
}

/**
 * They decide their own batches on the attacked key in time, but send the certificates to only some
 * signers. Only the victims charge them for the wait, so their batches keep getting in. They ignore
 * the recovery ballots that they coordinate, or begin them late and withhold those certificates too.
 */
export class WithheldCertificates implements Observer {
  readonly #victims: number[]
  /** How late they send PREPARE for the batches of honest signers, if they send it. */
  #prepareMs: number | undefined
  /** The batches of honest signers whose recovery they have coordinated. */
  readonly #coordinated = new Set<Id | undefined>()

  constructor(
    private readonly cluster: Cluster,
    private readonly dice: Dice,
  ) {
    this.#victims = victimsOf(cluster, dice.upTo(cluster.manifest.n))
  }

  *run(): Script {
    const { cluster, dice } = this
    const pauseMs = dice.pick([50, 100, 300, 1000])
    this.#prepareMs = dice.pick([undefined, undefined, 600, 900])
    for (const { epoch } = cluster.manifest; cluster.manifest.epoch === epoch; yield pauseMs)
      for (const liar of cluster.byzantine) if (this.#mayPropose(liar)) cluster.submitOwn(liar, [ATTACKED_KEY], 1)
  }

  /** A batch that every honest signer turns away would only wait. */
  #mayPropose(liar: number): boolean {
    const { cluster } = this
    const { manifest } = cluster
    const root = cluster.hostsOf(manifest).indexOf(liar)
    return honestHosts(cluster).some((host) => !cluster.sharesOf(host)?.isInDebt(manifest, root, cluster.clockOf(host)))
  }

  intercept(from: number, to: number, message: Message): boolean {
    if (this.cluster.byzantine.has(to)) return false
    const batchId = batchIdOf(message)
    const isOwn = isOfAttacker(this.cluster, from, batchId)
    if (!isOwn && message.type === 'prepare' && this.#prepareMs !== undefined) {
      this.#coordinated.add(batchId)
      this.cluster.timeline.after(this.#prepareMs, () => this.cluster.inject(from, to, message))
    }
    if (!isOwn && !this.#coordinated.has(batchId)) return true
    return !STEPS.has(message.type) && (message.type !== 'certificate' || this.#victims.includes(to))
  }
}
