/** Keeps the snapshots that a signer has offered, and sends their parts (SNAP-11, SNAP-23). */
import { concat, type Id } from '../../../base/bytes.js'
import { dropOldest } from '../../../base/collections.js'
import { sha256Id } from '../../../base/hash.js'
import type { Message, MessageOf } from '../../../protocol/model/message.js'
import { LIMITS } from '../../../protocol/model/protocol-limits.js'
import { splitIntoBlocks } from '../../../protocol/state-sync/blocks.js'
import { sizeOf } from '../../../protocol/state-sync/offered-sizes.js'
import type { SnapshotHistory } from '../../../protocol/state-sync/snapshot-history.js'
import type { CancelTimer, Clock } from '../../../system/clock.js'
import type { ServedState } from './served-state.js'

export interface SnapshotCacheOptions {
  clock: Pick<Clock, 'now' | 'setTimer'>
  send: (peer: number, message: Message) => void
  /** Returns the key of the node behind a link. By default, each link counts as a node. */
  ownerOf?: (peer: number) => Id | undefined
  /** Logs a warning for the operator. */
  warn: (what: string) => void
}

interface CachedSnapshot {
  offer: MessageOf<'snapshot'>
  epoch: number
  /** The snapshots of an epoch share their history, and each uses a prefix of it. */
  history: SnapshotHistory
  state: ServedState
  madeAt: number
  usedAt: number
}

type PartRequest = MessageOf<'part-request' | 'blocks-request'>

/** The number of snapshots of the current epoch, and that of all earlier epochs together. */
const MAX_SNAPSHOTS = 2
/** A snapshot younger than this is offered again. */
const FRESH_MS = 60_000
/** A snapshot is deleted when nobody has used it for this long. */
export const IDLE_MS = 300_000
/** The same after its epoch has ended. A node is silent while it loads the history. */
const LEASE_MS = { base: 10_000, perPart: 500 }
/** Anyone can use a snapshot, so its age is limited too. */
const MAX_AGE_MS = { base: 900_000, perPart: 4_000 }

export class SnapshotCache {
  readonly #snapshots = new Map<Id, CachedSnapshot>()
  /** The latest request of each peer that waits. One request is served at a time. */
  readonly #requests = new Map<number, PartRequest>()
  /** The snapshot that each node has requested last, with the most recent node at the end. */
  readonly #latestOfNode = new Map<Id | number, Id>()
  #isBusy = false
  #cancelPause: CancelTimer | undefined

  /** `onDeleted` receives the history of each snapshot that is deleted. */
  constructor(
    private readonly options: SnapshotCacheOptions,
    private readonly onDeleted: (history: SnapshotHistory) => void,
  ) {}

  /** The number of batches in the oldest snapshot, or infinity. */
  get oldest(): number {
    return Math.min(...[...this.#snapshots.values()].map(({ offer }) => offer.executed))
  }

  uses(history: SnapshotHistory): boolean {
    return [...this.#snapshots.values()].some((cached) => cached.history === history)
  }

  add(name: Id, snapshot: Omit<CachedSnapshot, 'madeAt' | 'usedAt'>): void {
    const now = this.options.clock.now()
    this.#delete(name)
    this.#snapshots.set(name, { ...snapshot, madeAt: now, usedAt: now })
  }

  /** Returns the newest offer of an epoch if it is recent or current, or if the cache is full. */
  reusableOffer(epoch: number, executed: number): MessageOf<'snapshot'> | undefined {
    const ofEpoch = [...this.#snapshots.values()].filter((cached) => cached.epoch === epoch)
    const [newest, now] = [ofEpoch.at(-1), this.options.clock.now()]
    if (!newest) return undefined
    const isCurrent = now - newest.madeAt < FRESH_MS || newest.offer.executed === executed
    if (!isCurrent && ofEpoch.length < MAX_SNAPSHOTS) return undefined
    newest.usedAt = now
    return newest.offer
  }

  expire(currentEpoch: number): void {
    const now = this.options.clock.now()
    let earlier = 0
    // A node claims only one snapshot, so it cannot keep another node's out of the cache.
    const claimed = new Set(this.#latestOfNode.values())
    const ranked = [...this.#snapshots].sort(([a], [b]) => Number(claimed.has(b)) - Number(claimed.has(a)))
    for (const [name, { offer, epoch, madeAt, usedAt }] of ranked) {
      const isOld = now - usedAt >= IDLE_MS || now - madeAt >= scaled(MAX_AGE_MS, sizeOf(offer))
      const isUnused = now - usedAt >= scaled(LEASE_MS, offer.pastBytes)
      if (isOld || (epoch !== currentEpoch && (isUnused || ++earlier > MAX_SNAPSHOTS))) this.#delete(name)
    }
  }

  stop(): void {
    this.#cancelPause?.()
    this.#requests.clear()
    for (const name of this.#snapshots.keys()) this.#delete(name)
  }

  #delete(name: Id): void {
    const cached = this.#snapshots.get(name)
    if (!cached) return
    this.#snapshots.delete(name)
    void cached.state.close()
    this.onDeleted(cached.history)
  }

  onRequest(peer: number, request: PartRequest): void {
    const node = this.options.ownerOf?.(peer) ?? peer
    this.#latestOfNode.delete(node)
    dropOldest(this.#latestOfNode.set(node, request.snapshot), LIMITS.peers)
    if (this.#requests.size < LIMITS.peers) this.#requests.set(peer, request)
    if (!this.#isBusy) void this.#serveNext()
  }

  onDisconnected(peer: number): void {
    this.#requests.delete(peer)
  }

  async #serveNext(): Promise<void> {
    const [next] = this.#requests
    this.#isBusy = next !== undefined
    if (!next) return
    const { clock, send, warn } = this.options
    const [[peer, request], startedAt] = [next, clock.now()]
    this.#requests.delete(peer)
    try {
      const read = this.#read(request)
      const part = read instanceof Promise ? await read : read
      if (part) send(peer, responseTo(request, part))
    } catch (error) {
      if (this.#snapshots.has(request.snapshot)) warn(`cannot read a snapshot for peers: ${(error as Error).message}`)
      this.#delete(request.snapshot)
      send(peer, responseTo(request, new Uint8Array()))
    }
    // The rate limit of peers counts bytes, and a list of blocks takes much work for few bytes.
    if (request.type === 'part-request') void this.#serveNext()
    else this.#cancelPause = clock.setTimer(clock.now() - startedAt, () => void this.#serveNext(), true)
  }

  /** Returns no bytes if the snapshot is gone, and undefined if it has no such part. */
  #read({ snapshot, at }: PartRequest): Uint8Array | Promise<Uint8Array> | undefined {
    const cached = this.#snapshots.get(snapshot)
    if (!cached) return new Uint8Array()
    cached.usedAt = this.options.clock.now()
    const { pastBytes } = cached.offer
    const end = Math.min(at + LIMITS.partBytes, sizeOf(cached.offer))
    if (at >= end || at % LIMITS.partBytes !== 0) return undefined
    const history = cached.history.file.slice(Math.min(at, pastBytes), Math.min(end, pastBytes))
    if (end <= pastBytes) return history
    const state = cached.state.slice(Math.max(0, at - pastBytes), end - pastBytes)
    return state instanceof Promise ? state.then((bytes) => concat(history, bytes)) : concat(history, state)
  }
}

function responseTo(request: PartRequest, part: Uint8Array): Message {
  const { snapshot, at } = request
  if (request.type === 'part-request' || part.length === 0) return { type: 'part', snapshot, at, bytes: part }
  const blocks = splitIntoBlocks(part)
  const listed =
    request.wanted.length > 0 ? [] : blocks.map((block) => ({ hash: sha256Id(block), length: block.length }))
  return { type: 'blocks', snapshot, at, listed, contents: blocks.filter((_, i) => request.wanted.includes(i)) }
}

function scaled({ base, perPart }: typeof LEASE_MS, bytes: number): number {
  return base + (perPart * bytes) / LIMITS.partBytes
}
