/** Bounds what a node buffers for one watcher, and drops a watcher that has stopped reading. */
import { MusigError } from '../../../base/errors.js'
import { HEARTBEAT } from '../../../protocol/contract/watch.js'
import type { Lease } from '../../../system/byte-budget.js'
import type { UserGrants } from '../users/user-grants.js'
import type { SubscriberChannel } from './subscriber-channel.js'
import type { Watcher } from './value-feed.js'

/** A watcher gets no further value while more bytes than this wait for it. */
const MAX_BUFFERED_BYTES = 64 * 1024

export class WatcherConnection implements Watcher {
  #hasResponded = true
  /** Whether other watchers have left no room for a value, so that a heartbeat would mislead. */
  #wasPassedOver = false

  constructor(
    readonly keys: readonly string[],
    readonly channel: SubscriberChannel,
    private readonly lease: Lease,
    private readonly grants?: UserGrants,
    private readonly isSameVersion = () => true,
  ) {
    // A client that sends pongs without reading could otherwise hold its buffer for ever.
    channel.onAlive(() => {
      this.#hasResponded ||= channel.bufferedBytes === 0
    })
  }

  get isBusy(): boolean {
    return !this.channel.isOpen || this.channel.bufferedBytes > MAX_BUFFERED_BYTES
  }

  get isUser(): boolean {
    return this.grants !== undefined
  }

  /** The keys that hold its grants. */
  get grantsKeys(): readonly string[] {
    return this.grants?.keys ?? []
  }

  /** Unlike `checkGrants`, this does not end the watch. Undefined if the state cannot be read now. */
  isGranted(paths: readonly string[]): boolean | undefined {
    const verdict = this.grants?.check(paths) ?? 'granted'
    return verdict === 'unknown' ? undefined : verdict === 'granted'
  }

  checkGrants(keys: readonly string[]): boolean {
    if (!this.isSameVersion()) {
      this.channel.close('unavailable', 'the application was upgraded, and may now hide these keys')
      return false
    }
    const verdict = this.grants?.check(keys) ?? 'granted'
    if (typeof verdict !== 'string') this.channel.close('revoked', verdict.message)
    return verdict === 'granted'
  }

  offer(text: string, bytes: number, flushed: () => void): boolean {
    if (this.isBusy) return false
    try {
      this.lease.take(bytes)
    } catch (error) {
      if (!(error instanceof MusigError)) throw error
      this.#wasPassedOver = true
      return false
    }
    this.channel.send({ type: 'value', text }, () => {
      this.lease.giveBack(bytes)
      // On a slow link, pings queue behind the values.
      this.#hasResponded = true
      flushed()
    })
    return true
  }

  sendHeartbeat(): void {
    if (!this.isBusy && !this.#wasPassedOver) this.channel.send({ type: 'heartbeat', text: HEARTBEAT })
    this.#wasPassedOver = false
  }

  /** Pings the watcher, or drops it if it has not responded to the previous ping. */
  ping(): void {
    if (!this.#hasResponded) return this.channel.terminate()
    this.#hasResponded = false
    this.channel.ping()
  }
}
