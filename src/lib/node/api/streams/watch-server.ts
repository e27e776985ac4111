/**
 * Admits the watchers of both transports, and tells them that this node keeps up with the cluster
 * (protocol/watches.md). `value-feed.ts` sends the values of keys, `hint-feed.ts` the hints
 * for query paths, and `page-feed.ts` the changes of pages.
 */

import type { IncomingMessage, ServerResponse } from 'node:http'
import { inChunks } from '../../../base/collections.js'
import { MusigError } from '../../../base/errors.js'
import { MAX_KEYS_PER_READ } from '../../../protocol/contract/proofs.js'
import { checkWatchedKeys, checkWatchedPaths } from '../../../protocol/contract/watch.js'
import { explainHidden } from '../../../protocol/machines/hidden-values.js'
import { ByteBudget } from '../../../system/byte-budget.js'
import type { Caller } from '../../../system/caller.js'
import { OWN_WORK } from '../../../system/caller.js'
import { FairPool } from '../../../system/fair-shares.js'
import { sharesOf } from '../../../system/process-limits.js'
import { awaitTurn } from '../../../system/shared-turns.js'
import type { WatchOccupancy } from '../../process/measure-node-capacity-limits.js'
import type { Revocations } from '../access/token-revocation.js'
import type { AdmittedRequest } from '../admission/admission.js'
import { reserve } from '../admission/stream-places.js'
import { messageFor } from '../error-response.js'
import type { AwaitCaughtUp } from '../reads/read-consistency.js'
import { API_LIMITS, HttpError } from '../request-validation.js'
import type { NodeStatusSource } from '../status/node-status.js'
import { urlOf } from '../url-parameters.js'
import { findHidden } from '../users/hidden-values.js'
import { EventStreamChannel } from './event-stream-channel.js'
import { findInputs, HintFeed, type PathInput } from './hint-feed.js'
import { PageFeed } from './page-feed.js'
import type { StartStream, SubscriberChannel } from './subscriber-channel.js'
import { ValueFeed } from './value-feed.js'
import { WatcherConnection } from './watcher-connection.js'

const STOPPING = 'the node is stopping'
const NOT_CURRENT = 'this node cannot confirm that its state is current: it lags, or too few signers respond to it'
const HEARTBEATS_PER_TURN = 64

export interface WatchServerOptions {
  state: Pick<NodeStatusSource, 'executor' | 'results'>
  /** A read barrier that ends when the batches are committed. */
  awaitCaughtUp: AwaitCaughtUp
  revocations: Revocations
  admissionOf: (request: IncomingMessage) => Pick<AdmittedRequest, 'caller' | 'user'>
  /** Called with internal errors, which the client did not cause. */
  failed: (error: unknown) => void
  heartbeatMs?: number
}

/** What an admitted request watches. With `inputs`, the `keys` are query paths. */
interface AdmittedWatch {
  caller: Caller
  keys: readonly string[]
  inputs: readonly PathInput[] | undefined
  pages: readonly string[]
  isSameVersion: () => boolean
}

export class WatchServer {
  /** The watchers, each with its caller and all that its grants must cover. */
  readonly #watchers = new Map<WatcherConnection, { caller: Caller; paths: readonly string[] }>()
  readonly #places = new FairPool('watchers', () =>
    Math.min(API_LIMITS.watchers, Math.floor(sharesOf().apiConnections / 4)),
  )
  #isClosed = false
  #isConfirming = false
  readonly #feed: ValueFeed
  readonly #hints: HintFeed
  readonly #pages: PageFeed
  readonly #unsent = new ByteBudget(API_LIMITS.watchBytes, 'watched values')
  readonly #timers: NodeJS.Timeout[]

  constructor(private readonly options: WatchServerOptions) {
    const { state, heartbeatMs = API_LIMITS.watchHeartbeatMs } = options
    const failed = (error: unknown) => {
      options.failed(error)
      this.end('this node has failed to read or prove a value')
    }
    const ping = () => {
      for (const watcher of this.#watchers.keys()) watcher.ping()
    }
    this.#feed = new ValueFeed(state, failed)
    this.#hints = new HintFeed(state.executor, failed)
    this.#pages = new PageFeed(state, options.failed)
    this.#timers = [
      setInterval(() => this.#confirmCurrent().catch(failed), heartbeatMs).unref(),
      setInterval(ping, API_LIMITS.watchPingMs).unref(),
    ]
  }

  get occupancy(): WatchOccupancy {
    return { watchers: this.#places.occupancy, pushedPages: this.#pages.occupancy }
  }

  /** Ends all current watches. */
  end(reason: MusigError | string): void {
    for (const [watcher, { caller }] of this.#watchers) {
      this.#feed.remove(watcher)
      watcher.channel.close('unavailable', messageFor(caller, reason))
    }
  }

  /** Ends all watches and accepts no more. */
  close(): void {
    this.#isClosed = true
    for (const timer of this.#timers) clearInterval(timer)
    this.end(STOPPING)
    this.#feed.close()
    this.#hints.close()
    this.#pages.close()
  }

  /** Responds to an authenticated request with Server-Sent Events, and resolves when they end. */
  async sendEvents(response: ServerResponse): Promise<void> {
    const start = await this.admit(response.req)
    if (response.headersSent || response.destroyed) return
    const channel = new EventStreamChannel(response)
    if (response.req.method === 'HEAD') return void response.end()
    response.once('close', start(channel))
    await channel.ended
  }

  /** Throws unless this node can serve an authenticated request with current values (WATCH-1). */
  async admit(request: IncomingMessage): Promise<StartStream> {
    const { state, awaitCaughtUp } = this.options
    const { searchParams } = urlOf(request)
    const pages = searchParams.getAll('page')
    const arePaths = !searchParams.has('key') && pages.length === 0 && searchParams.has('path')
    const keys = searchParams.getAll(arePaths ? 'path' : 'key')
    if (arePaths) checkWatchedPaths(keys)
    else if (keys.length > 0 || pages.length === 0) checkWatchedKeys(keys)
    checkWatchedPaths(pages)
    const hasQueries = arePaths || pages.length > 0
    const { caller, user } = this.options.admissionOf(request)
    const { runtime } = state.executor
    let version: string | undefined
    const needsVersion = hasQueries || user !== undefined
    const inputs = await reserve(this.#places, caller, async (signal) => {
      const barriers = (hasQueries ? [null] : user ? [keys, user.grants.keys] : [keys]).map((some) =>
        awaitCaughtUp(some, API_LIMITS.watchLagMs, signal),
      )
      if (!(await Promise.all(barriers)).every(Boolean))
        throw new HttpError(503, this.#isClosed ? STOPPING : NOT_CURRENT)
      if (!state.executor.machine.values)
        throw new MusigError(
          'UNSUPPORTED',
          'only a keyed state machine has values to watch; use a subscription instead',
        )
      const verdict = user?.grants.check([...keys, ...pages]) ?? 'granted'
      if (verdict !== 'granted') throw verdict === 'unknown' ? new HttpError(503, NOT_CURRENT) : verdict
      if (needsVersion) version = runtime.name
      if (arePaths) return findInputs(runtime, keys, signal)
      const hidden = user && (await findHidden(runtime, version, keys, signal))
      if (hidden) throw new HttpError(403, explainHidden(hidden))
      return undefined
    })
    if (this.#isClosed) throw new HttpError(503, STOPPING)
    const isSameVersion = () => !needsVersion || runtime.name === version
    return (channel) => this.#add(request, channel, { caller, keys, inputs, pages, isSameVersion })
  }

  #add(
    request: IncomingMessage,
    channel: SubscriberChannel,
    { caller, keys, inputs, pages, isSameVersion }: AdmittedWatch,
  ): () => void {
    const lease = this.#unsent.lease({ caller, evict: () => channel.terminate() })
    const watcher = new WatcherConnection(
      keys,
      channel,
      lease,
      this.options.admissionOf(request).user?.grants,
      isSameVersion,
    )
    this.#watchers.set(watcher, { caller, paths: [...keys, ...pages] })
    const endHints = inputs && this.#hints.add(watcher, inputs)
    if (!inputs) this.#feed.add(watcher, caller)
    const endPages = pages.length > 0 ? this.#pages.add(watcher, caller, pages) : undefined
    const unwatch = this.options.revocations.watch(request, ({ message }) => channel.close('revoked', message))
    const leave = this.#places
      .open({ caller, evict: ({ message }) => channel.close('unavailable', message) })
      .add(Math.max(1, Math.ceil((inputs ?? keys).length / MAX_KEYS_PER_READ))).end
    return () => {
      leave()
      this.#watchers.delete(watcher)
      this.#feed.remove(watcher)
      endHints?.()
      endPages?.()
      lease.end()
      unwatch()
    }
  }

  /**
   * To a watcher, a node that is cut off looks like one whose keys are quiet. One read barrier for
   * all watchers tells the two apart (WATCH-3).
   */
  async #confirmCurrent(): Promise<void> {
    if (this.#watchers.size === 0 || this.#isConfirming) return
    this.#isConfirming = true
    const isCurrent = await this.options.awaitCaughtUp(null, API_LIMITS.watchLagMs, OWN_WORK).finally(() => {
      this.#isConfirming = false
    })
    if (!isCurrent) return this.end(NOT_CURRENT)
    const { failure } = this.#feed
    if (failure && performance.now() - failure.since > API_LIMITS.watchLagMs)
      this.end(`this node cannot prove values: ${failure.reason}`)
    if (failure) return
    for (const some of inChunks([...this.#watchers], HEARTBEATS_PER_TURN)) {
      for (const [watcher, { paths }] of some) if (watcher.checkGrants(paths)) watcher.sendHeartbeat()
      await awaitTurn(OWN_WORK)
    }
  }
}
