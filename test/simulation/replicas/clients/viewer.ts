/**
 * A client that keeps lists, a row and a watched query open for a whole run, like a page in a browser.
 * Besides the faults of the cluster, it has troubles of its own with some signers or all of them.
 */
import type { Dice } from '../../dice.js'
import type { Cluster } from '../cluster.js'
import type { CheckedClient } from './checked-client.js'
import { CheckedWatch, STALE_MS, type WatchKind } from './checked-watch.js'
import type { Trouble } from './client-network.js'

const TIMEOUT_MS = 10_000
const TROUBLES: readonly Trouble[] = ['down', 'silent', 'slow', 'full']
const TROUBLES_MS = [2_000, 7_000, 20_000]
/** This trouble outlasts the time for which a watch may be stale. */
const LONG_TROUBLE_MS = STALE_MS + 15_000

export class Viewer {
  hasTroubles = true
  /** These checks need the final history. */
  readonly lastChecks: (() => void)[] = []
  readonly #watches: CheckedWatch[] = []

  constructor(
    private readonly cluster: Cluster,
    private readonly dice: Dice,
    readonly client: CheckedClient,
  ) {}

  /** Describes a watch that is stale or still warns, if there is one. */
  get problem(): string | undefined {
    const watch = this.#watches.find(({ isCurrent, warning }) => !isCurrent || warning !== undefined)
    return (
      watch &&
      `${watch.name} of ${this.client.habits.name} ${watch.isCurrent ? 'is current' : 'is stale'}, with ${watch.warning ?? 'no warning'}`
    )
  }

  /** Opens the watches, and has one trouble after another while `goesOn` holds. A long one may follow. */
  async run(goesOn: () => boolean, hasLongTrouble: boolean): Promise<void> {
    const { cluster, dice } = this
    // The empty prefix covers independent keys, which the signers commit in different orders.
    const opening = [
      this.#open('list', 'hot', 0, goesOn),
      this.#open('list', dice.pick(['', '', 'rare']), dice.pick([0, 3_000]), goesOn),
      this.#open('row', dice.pick(['hot', 'rare']), dice.pick([0, 2_000]), goesOn),
      this.#open('query', dice.pick(['hot', '']), 0, goesOn),
    ]
    while (goesOn()) await this.#haveTrouble(() => cluster.within(dice.pick(TROUBLES_MS), () => !goesOn()))
    await Promise.all(opening)
    if (hasLongTrouble) await this.#haveTrouble(() => cluster.sleep(LONG_TROUBLE_MS), cluster.variation.endsWithOutage)
    this.client.habits.faultShare = 0
    this.hasTroubles = false
  }

  async #open(kind: WatchKind, prefix: string, delayMs: number, goesOn: () => boolean): Promise<void> {
    for (await this.cluster.sleep(delayMs); goesOn(); await this.cluster.sleep(1_000)) {
      const watch = new CheckedWatch(this.cluster, this.client, this.lastChecks, kind, prefix)
      if (await watch.start(TIMEOUT_MS)) return void this.#watches.push(watch)
    }
  }

  async #haveTrouble(wait: () => Promise<unknown>, isOutage = false): Promise<void> {
    const { cluster, dice } = this
    const { habits } = this.client
    await cluster.sleep(dice.pick([1_000, 3_000, 8_000]))
    const { members } = cluster
    const common = isOutage ? 'down' : dice.pick([undefined, undefined, 'down', 'silent', ...TROUBLES] as const)
    const n = members.length
    const count = isOutage ? n : dice.pick([1, 2, n - 2, n - 1, n, n])
    for (const host of dice.shuffled(members).slice(0, count)) {
      const trouble = common ?? dice.pick(TROUBLES)
      cluster.log(habits, `finds ${host.name} ${trouble}`)
      habits.troubles?.set(host, trouble)
    }
    await wait()
    cluster.log(habits, 'has no trouble')
    habits.troubles?.clear()
  }
}
