/**
 * Runs crash points one after another on one cluster: drives the crashing signer to the point,
 * waits for it to die, restarts it and checks the invariants.
 */
import * as assert from 'uvu/assert'
import type { Transaction } from '../../../src/lib/protocol/model/transaction.js'
import { type CrashBench, type Crashing, metOf, poll } from './crash-fixture.js'
import { type Met, nameOf, type Order, type Point, type Role } from './crash-point.js'

/**
 * The maximum number of waves of traffic for a crash point that the signer must reach. A wave may
 * miss, because the signer's role and the path differ from batch to batch.
 */
const MAX_WAVES = 100

/** The outcome of a crash point: `unknown` if the signer never reached it. */
export interface Outcome {
  point: Point
  result: 'died' | 'unknown'
}

/** Prints and returns the outcome of a crash point whose test began at `begunMs`. */
export function outcomeOf(point: Point, hasDied: boolean, begunMs: number): Outcome {
  const result = hasDied ? 'died' : 'unknown'
  console.log(`${nameOf(point)}: ${result} (${Math.round(performance.now() - begunMs)} ms)`)
  return { point, result }
}

/**
 * The traffic that drives a signer to a crash point:
 * - `lone`: one transfer;
 * - `rivals`: conflicting transfers at several signers at once, which rarely take the fast path;
 * - `changes`: a reconfiguration and then a transfer. The point belongs to the reconfiguration.
 */
export type Traffic = 'lone' | 'rivals' | 'changes'

export class CrashRun {
  readonly #bench: CrashBench
  readonly #signer: number
  #crashing: Crashing
  #turn = 0

  private constructor(bench: CrashBench, signer: number, crashing: Crashing) {
    this.#bench = bench
    this.#signer = signer
    this.#crashing = crashing
  }

  /** Replaces the process of `signer` with a crashing signer. */
  static async begin(bench: CrashBench, signer: number): Promise<CrashRun> {
    await bench.musig('kill', String(signer))
    return new CrashRun(bench, signer, await bench.start(signer))
  }

  get crashing(): Crashing {
    return this.#crashing
  }

  /** Collects the steps that the signer takes in a role, over several batches. */
  async steps(role: Role, traffic: Traffic, batches: number): Promise<Set<string>> {
    const { steps } = this.#crashing
    await this.#bench.tell(this.#crashing, { type: 'watch', role, isChange: traffic === 'changes' })
    steps.length = 0
    for (let wave = 0; steps.filter((step) => step === 'append batch 1').length < batches; wave++) {
      assert.ok(wave < MAX_WAVES, `the signer was not ${role} of ${batches} batches`)
      await Promise.all(this.#send(role, traffic).answers)
      await this.#bench.settled()
    }
    await this.#bench.tell(this.#crashing, { type: 'rest' })
    return new Set(steps)
  }

  /**
   * Drives the signer to the crash point with at most `waves` waves of traffic, restarts it if it
   * has died, and waits until all signers agree.
   */
  async crash(point: Point, traffic: Traffic, waves = MAX_WAVES): Promise<Outcome> {
    const begun = performance.now()
    const order = { type: 'die', point: { ...point, isChange: traffic === 'changes' } } as const
    const { sent, answers } = await this.#bring(order, traffic, waves)
    const died = await this.#bench.hasDied(this.#crashing)
    const met = metOf(this.#crashing)
    if (died) this.#crashing = await this.#bench.start(this.#signer)
    // Transactions that were submitted to other signers may arrive only now.
    await Promise.all(answers)
    await this.#bench.settled()
    await this.#completed(sent, met)
    return outcomeOf(point, died, begun)
  }

  /**
   * Crashes the signer at the point while its store acknowledges unwritten records, and restarts
   * it. The signer finds that others hold a statement that its own records lack, so it is
   * non-voting. Returns the batch whose records are missing, and the signer's description of the
   * loss.
   */
  async lie(point: Point): Promise<{ batchId: string; lost: string }> {
    const { answers } = await this.#bring({ type: 'lie', point }, 'lone', MAX_WAVES)
    assert.ok(await this.#bench.hasDied(this.#crashing), `the signer did not reach ${nameOf(point)}`)
    const batchId = metOf(this.#crashing)?.batchId ?? ''
    this.#crashing = await this.#bench.start(this.#signer)
    let lost = ''
    await poll('the signer detects its loss', async () => {
      lost = (await this.#bench.status(this.#signer)).lost ?? ''
      return lost !== ''
    })
    await Promise.all(answers)
    return { batchId, lost }
  }

  /** Starts the stopped cluster, accepts the signer's loss, and waits for the next epoch. */
  async acceptLoss(): Promise<void> {
    await this.#bench.musig('up')
    const { epoch } = await this.#bench.status(this.#signer)
    await this.#bench.musig('kill', String(this.#signer))
    this.#crashing = await this.#bench.start(this.#signer, { flags: ['--accept-lost-history'] })
    await poll('the next epoch begins', async () => (await this.#bench.status(this.#signer)).epoch > epoch)
    await this.#bench.settled()
  }

  /**
   * Sends waves of traffic until the signer dies or the limit is hit. A wave begins only when all
   * signers have executed the previous one, so the signer cannot still be on its way to the point.
   */
  async #bring(
    order: Order & { point: Point },
    traffic: Traffic,
    waves: number,
  ): Promise<{ sent: Transaction[]; answers: Promise<unknown>[] }> {
    const crashing = this.#crashing
    await this.#bench.tell(crashing, order)
    const sent: Transaction[] = []
    const answers: Promise<unknown>[] = []
    for (let i = 0; i < waves && !crashing.isOver(); i++) {
      const wave = this.#send(order.point.role, traffic)
      sent.push(...wave.sent)
      answers.push(...wave.answers)
      await Promise.race([Promise.all(answers), crashing.ended])
      await this.#bench.settled(this.#bench.all, crashing)
    }
    return { sent, answers }
  }

  /**
   * Checks that every transfer is executed at all signers or unknown to all. A transfer whose batch
   * was written or sent must be executed, and a lost transfer can be resubmitted.
   */
  async #completed(sent: readonly Transaction[], met: Met | undefined): Promise<void> {
    const { all } = this.#bench
    for (const transaction of sent) {
      const txId = this.#bench.idOf(transaction)
      const known = await Promise.all(all.map((from) => this.#bench.show(txId, from)))
      const executed = known.filter((result) => result?.status === 'executed').length
      assert.ok(
        executed === 0 || executed === all.length,
        `${txId} is not executed everywhere: ${JSON.stringify(known)}`,
      )
      const isOwn = met?.point.role === 'root' && met.txIds.includes(txId)
      if (isOwn && (met.durable || met.left))
        assert.is(executed, all.length, `${txId} was ${met.durable ? 'written' : 'sent'} and is lost`)
      if (executed === 0)
        assert.is((await this.#bench.submit(transaction, this.#signer))?.status, 'executed', `${txId} sent anew`)
    }
  }

  #send(role: Role, traffic: Traffic): { sent: Transaction[]; answers: Promise<unknown>[] } {
    const wave = this.#traffic(role, traffic)
    const before = traffic === 'changes' ? this.#bench.changeAbsentSigner() : undefined
    const submit = async ([transaction, to]: [Transaction, number]) => {
      await before
      return await this.#bench.submit(transaction, to)
    }
    return { sent: wave.map(([transaction]) => transaction), answers: wave.map(submit) }
  }

  /**
   * For the root everything goes through the signer, for the other roles through the others in
   * turn.
   */
  #traffic(role: Role, traffic: Traffic): [Transaction, number][] {
    const others = this.#bench.all.filter((signer) => signer !== this.#signer)
    const other = (i: number) => others[i % others.length] ?? 0
    const first = role === 'root' && traffic !== 'changes' ? this.#signer : other(this.#turn)
    this.#turn++
    if (traffic !== 'rivals') return [[this.#bench.transfer(), first]]
    const rivals = Array.from({ length: 3 }, (_, i) => other(this.#turn + i)).filter((to) => to !== first)
    const wave = [first, ...rivals].map((to, i): [Transaction, number] => [
      i % 2 ? this.#bench.transfer('a', 'b') : this.#bench.transfer('b', 'a'),
      to,
    ])
    // The batch that is sent first tends to arrive first everywhere, and then the votes agree.
    const begin = this.#turn % wave.length
    return [...wave.slice(begin), ...wave.slice(0, begin)]
  }
}

/**
 * Formats the outcomes as a table: for each role, the crash points that were and were not reached.
 */
export function tableOf(outcomes: readonly Outcome[]): string {
  const rows = [...new Set(outcomes.map(({ point }) => point.role))].map((role) => {
    const own = outcomes.filter(({ point }) => point.role === role)
    const died = own.filter(({ result }) => result === 'died')
    const count = (action: Point['action'], when: Point['when']) =>
      died
        .filter(({ point }) => point.action === action && point.when === when)
        .length.toString()
        .padStart(4)
    const columns = [
      count('append', 'before'),
      count('append', 'after'),
      count('send', 'before'),
      count('send', 'after'),
      count('receive', 'after'),
    ]
    return `${role.padEnd(11)} ${columns.join('  ')}   ${died.length} of ${own.length}`
  })
  const unknown = outcomes.filter(({ result }) => result === 'unknown').map(({ point }) => `unknown: ${nameOf(point)}`)
  return ['role        append b/a  send b/a  receive   met', ...rows, ...unknown].join('\n')
}
