/**
 * A verifying subscriber, which starts at a Byzantine signer if there is one. It must receive every
 * transaction once and in order, unless it is told of a gap that pruning explains. It trusts
 * the genesis manifest, and has a current cluster file.
 */
import assert from 'node:assert/strict'
import type { Id } from '../../../src/lib/base/bytes.js'
import { Culprits } from '../../../src/lib/client/connections/culprits.js'
import type { Endpoint } from '../../../src/lib/client/connections/endpoints.js'
import type { NodeConnections } from '../../../src/lib/client/connections/node-connections.js'
import { platform } from '../../../src/lib/client/platform/node.js'
import { type ReceivedTransaction, Subscription } from '../../../src/lib/client/subscribing/subscription.js'
import { ResultVerifier } from '../../../src/lib/client/verifying/result-verifier.js'
import { readCursor } from '../../../src/lib/protocol/contract/cursor.js'
import { EPOCH_KEY } from '../../../src/lib/protocol/model/dependency-keys.js'
import { Dice } from '../dice.js'
import { type Client, ignoreRefusal } from './client.js'
import type { Cluster } from './cluster.js'
import type { History } from './history.js'
import { FAKE } from './host.js'
import { Stuck } from './liveness.js'
import { VirtualApi } from './virtual-api.js'
import { virtualizeGlobals } from './virtual-globals.js'

const BOUND_MS = 120_000
const RETRY_MS = 1_000

/** What the subscriber has received between two reported gaps. */
interface Stretch {
  received: ReceivedTransaction[]
  /** How many writes the client had created before. All later ones are owed. */
  earlierWrites: number
  /** The transactions that it may lack in the middle of a key's stream. */
  optional: ReadonlySet<Id>
}

export class Subscriber {
  readonly #stretches: Stretch[] = []
  readonly #api: VirtualApi
  #subscription: Subscription | undefined
  #lastWarning = ''

  constructor(
    private readonly cluster: Cluster,
    private readonly client: Client,
  ) {
    const { time, variation, cleanUps } = cluster
    this.#api = new VirtualApi(cluster)
    const real = { ...platform }
    Object.assign(platform, this.#api.platform)
    const restoreGlobals = virtualizeGlobals(time, new Dice(`subscriber/${variation.seed}`))
    cleanUps.push(() => {
      this.#subscription?.close()
      Object.assign(platform, real)
      restoreGlobals()
    })
    cluster.spawn(this.#subscribe())
  }

  stayAway(delayMs: number): Promise<void> {
    return this.stayAwayDuring(() => this.cluster.sleep(delayMs))
  }

  async stayAwayDuring(action: () => Promise<void>): Promise<void> {
    this.#api.isCutOff = true
    await action()
    this.#api.isCutOff = false
  }

  /** Waits until the latest stretch is complete, and compares all stretches with the history. */
  async check(): Promise<void> {
    const { cluster, client } = this
    const findMissing = (): Id | undefined => {
      const { received = [], earlierWrites = 0 } = this.#stretches.at(-1) ?? {}
      const txIds = new Set(received.map(({ txId }) => txId))
      const owed = client.writes.slice(earlierWrites).map(({ txId }) => txId)
      return owed.find((txId) => cluster.history.results.has(txId) && !txIds.has(txId))
    }
    const isComplete = await cluster.within(BOUND_MS, () => !findMissing())
    for (const { received, optional } of this.#stretches) checkStream(cluster.history, received, optional)
    if (!isComplete) throw new Stuck(`the subscriber does not receive ${findMissing()} (${this.#lastWarning})`)
  }

  async #subscribe(): Promise<void> {
    const { cluster } = this
    const { endpoints } = this.#api
    const nodes = {
      culprits: new Culprits(({ node, message }) => {
        if (!cluster.signers[Number(node)]?.identity.isByzantine) cluster.fail(new Error(`falsely blamed: ${message}`))
      }),
      session: { recordProved: () => {}, recordUncovered: () => {}, recordClaim: () => {} },
      order: () =>
        endpoints.filter(({ node }) => cluster.members.some((host) => host === cluster.signers[Number(node)])),
      request: ({ path, order: [{ url }] }: { path: string; order: [Endpoint] }) => this.#api.get(new URL(path, url)),
    } as unknown as NodeConnections
    const verifier = new ResultVerifier(
      nodes,
      () => cluster.genesis,
      () => cluster.manifest,
    )
    verifier.crypto = async () => FAKE
    const options = {
      missed: ({ message }: Error) => this.#onGap(message),
      warning: ({ message }: Error) => {
        this.#lastWarning = message
        cluster.log({ name: 'subscriber' }, message)
      },
    }
    const deliver = (result: ReceivedTransaction) => {
      // Every node reports a history. Without one, a cursor cannot show what it lacks.
      if (result.cursor && readCursor(result.cursor).history === undefined)
        cluster.fail(new Error(`the subscriber's cursor ${result.cursor} has no history`))
      cluster.totals['streamed transactions']++
      this.#stretches.at(-1)?.received.push(result)
    }
    do {
      await cluster.sleep(RETRY_MS)
      const verification = { nodes, verifier, isPinned: false }
      this.#subscription = new Subscription(() => nodes.order(), deliver, options, {}, verification)
    } while (!(await this.#subscription.opened.then(() => true, ignoreRefusal)))
    // A Byzantine server can choose an old first cursor, which yields only some of the transactions
    // from before the subscription (protocol/exceptions.md, *Reads and subscriptions*).
    const hasAttacker = cluster.signers.some(({ identity }) => identity.isByzantine)
    this.#beginStretch(new Set(hasAttacker ? cluster.history.results.keys() : []))
  }

  #onGap(reason: string): void {
    const { cluster } = this
    cluster.log({ name: 'subscriber' }, reason)
    if (!reason.includes('pruned')) cluster.fail(new Error(`the subscriber has a gap without pruning: ${reason}`))
    this.#beginStretch()
  }

  #beginStretch(optional: ReadonlySet<Id> = new Set()): void {
    this.#stretches.push({ received: [], earlierWrites: this.client.writes.length, optional })
  }
}

/** Checks that on each key a stream is a part of the history, without a repeat, and lacks only `optional` ids. */
export function checkStream(
  history: History,
  received: readonly ReceivedTransaction[],
  optional?: ReadonlySet<Id>,
): void {
  const streams = new Map<string, Id[]>()
  for (const result of received) {
    const keys = Object.keys(result.position).filter((key) => key !== EPOCH_KEY)
    if (keys.length === 0 || Object.hasOwn(result.position, EPOCH_KEY)) continue
    history.checkResult(result.txId, result)
    for (const key of keys) streams.set(key, [...(streams.get(key) ?? []), result.txId])
  }
  for (const [key, txIds] of streams) {
    const all = [...history.results]
      .flatMap(([txId, { position }]) => (Object.hasOwn(position, key) ? txId : []))
      .filter((txId) => !optional?.has(txId) || txIds.includes(txId))
    const start = all.indexOf(txIds[0] ?? '')
    const at = txIds.findIndex((txId, i) => txId !== all[start + i])
    assert.ok(at < 0, `on ${key}, the subscriber received ${txIds[at]} in place of ${all[start + at]}`)
  }
}
