/** One customer of the shop, who checks every receipt and everything that its page shows. */

import type { AppClient } from '../../../../src/app-client.js'
import { present } from '../../../../src/lib/base/errors.js'
import type { Customer as Identity } from '../../app/shop-versions.js'
import type { Article, Shop } from './application.js'

/** A page shows this many of the customer's latest orders, and of the articles. */
export const ROWS = { orders: 20, articles: 30 }
export const NOTE = 'Please leave it with the neighbours.'
/** The total of each order that the shop begins with. */
export const INITIAL_TOTAL = 100
export const timeoutMs = 60_000

/** What all customers know and have seen. */
export interface Observations {
  /** The articles after all orders that were sent. */
  articles: Article[]
  orders: number
  /** For each order on an open page, when it was sent and how much later the list showed it. */
  shown: { sentAt: number; afterMs: number }[]
  /** The queries of lists that use hints. */
  queries: number
  warnings: number
  faults: Set<string>
}

export class Customer {
  readonly #totals = new Array<number>(ROWS.orders).fill(INITIAL_TOTAL)
  /** When each order that the page has yet to show was sent, by its number. */
  readonly #unshown = new Map<number, number>()
  #page: { latest: number; articles: readonly Article[]; stops: (() => void)[] } | undefined

  constructor(
    private readonly identity: Identity,
    readonly app: AppClient<Shop>,
    private readonly seen: Observations,
  ) {
    const read = app.client.read.bind(app.client)
    app.client.read = ((...parameters: Parameters<typeof read>) => {
      seen.queries++
      return read(...parameters)
    }) as typeof read
  }

  /** Whether its page, if one is open, shows all orders that were sent. */
  get isCurrent(): boolean {
    if (!this.#page) return true
    const { latest, articles } = this.#page
    return latest === this.#totals.length && articles.every(({ stock }, i) => stock === this.seen.articles[i]?.stock)
  }

  /** A customer sends one order at a time. */
  async order(takesStock: boolean): Promise<void> {
    const { articles } = this.seen
    const count = this.seen.orders++
    // The stride spreads the orders of the shown articles evenly over time.
    const [article, quantity] = [present(articles[(73 * count) % articles.length], 'an article'), 1 + (count % 3)]
    const number = this.#totals.push(quantity * article.price)
    if (takesStock) article.stock -= quantity
    if (this.#page) this.#unshown.set(number, performance.now())
    const input = { article: article.id, quantity, note: NOTE, takesStock }
    const outcome = await this.app.submit('order', input, { secretKey: this.identity.secretKey, timeoutMs })
    if (!outcome.ok || outcome.result.number !== number || outcome.result.total !== this.#totals.at(-1))
      throw new Error(`order ${number} has a wrong receipt: ${JSON.stringify(outcome)}`)
  }

  async openPage(): Promise<void> {
    if (this.#page) return
    this.#page = { latest: this.#totals.length, articles: [], stops: [] }
    const options = (limit: number) => ({ limit, timeoutMs, warning: () => void this.seen.warnings++ })
    this.#page.stops = await Promise.all([
      this.app.watchList(
        'order.latest',
        [this.identity.account],
        ({ rows }) => this.#showOrders(rows),
        options(ROWS.orders),
      ),
      this.app.watchList('article', ['public'], ({ rows }) => this.#showArticles(rows), options(ROWS.articles)),
    ])
  }

  closePage(): void {
    for (const stop of this.#page?.stops ?? []) stop()
    this.#page = undefined
  }

  #showOrders(rows: readonly { number: number; total: number }[]): void {
    const [page, latest] = [present(this.#page, 'an open page'), rows[0]?.number ?? 0]
    const areRight = rows.every(({ number, total }, i) => number === latest - i && total === this.#totals[number - 1])
    if (rows.length !== ROWS.orders || !areRight) this.seen.faults.add('a list of orders is wrong')
    if (latest < page.latest) this.seen.faults.add('a list of orders has gone back')
    page.latest = latest
    for (const [number, sentAt] of this.#unshown)
      if (number <= latest && this.#unshown.delete(number))
        this.seen.shown.push({ sentAt, afterMs: performance.now() - sentAt })
  }

  #showArticles(rows: readonly Article[]): void {
    const [page, { articles, faults }] = [present(this.#page, 'an open page'), this.seen]
    const areRight = rows.every(({ id, stock }, i) => id === articles[i]?.id && stock >= articles[i].stock)
    if (rows.length !== ROWS.articles || !areRight) faults.add('a list of articles is wrong')
    if (rows.some(({ stock }, i) => stock > (page.articles[i]?.stock ?? stock)))
      faults.add('a list of articles has gone back')
    page.articles = rows
  }
}
