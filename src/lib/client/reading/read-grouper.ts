/**
 * Combines a client's concurrent reads from one node into few requests (READ-32). A read never
 * joins a request that was sent before it began. It could otherwise miss a write that completed in
 * between, which neither the session token nor the read barrier of that request covers.
 */
import { getOrAdd } from '../../base/collections.js'
import { MusigError } from '../../base/errors.js'
import { Unsupported } from '../../contract/capabilities.js'
import { MAX_KEYS_PER_READ } from '../../contract/proofs.js'
import type { Endpoint } from '../connections/endpoints.js'
import type { NodeConnections } from '../connections/node-connections.js'
import { FalseResponse } from '../verifying/culprits.js'
import type { ResultVerifier } from '../verifying/result-verifier.js'
import { type KeyReply, type KeyRequest, requestKey, requestKeys } from './request-key.js'

/** How long a request in flight holds back the next one, in milliseconds. */
const GATHER_MS = 20
/** The most characters of keys in a URL. Common proxies refuse a request line above 8 KiB. */
const MAX_URL_CHARACTERS = 3_000
/** How long reads go alone to a node that is too old for groups, in milliseconds. */
const UNSUPPORTED_MS = 60_000

/** Sends requests of one kind to one node. `group` may leave out any key. */
export interface KeySender<Reply> {
  alone(key: string, timeoutMs: number): Promise<Reply>
  group(keys: readonly string[], timeoutMs: number): Promise<ReadonlyMap<string, Reply>>
}

interface WaitingRead<Reply> {
  key: string
  deadline: number
  resolve(reply: Promise<Reply>): void
}

export class ReadGrouper<Reply> {
  #waiting: WaitingRead<Reply>[] = []
  #urlCharacters = 0
  /** Set while the latest request holds back the next one. */
  #timer: ReturnType<typeof setTimeout> | undefined
  #aloneUntil = 0

  constructor(private readonly send: KeySender<Reply>) {}

  read(key: string, timeoutMs: number): Promise<Reply> {
    const now = performance.now()
    if (now < this.#aloneUntil || timeoutMs < 10 * GATHER_MS) return this.send.alone(key, timeoutMs)
    return new Promise((resolve) => {
      const characters = `&key=${encodeURIComponent(key)}`.length
      if (this.#urlCharacters + characters > MAX_URL_CHARACTERS) this.#flush()
      this.#urlCharacters += characters
      const count = this.#waiting.push({ key, deadline: now + timeoutMs, resolve })
      if (count === MAX_KEYS_PER_READ) this.#flush()
      else if (count === 1 && this.#timer === undefined) queueMicrotask(() => this.#flush())
    })
  }

  #flush(): void {
    const reads = this.#waiting
    const [first] = reads
    clearTimeout(this.#timer)
    this.#timer = undefined
    if (!first) return
    this.#waiting = []
    this.#urlCharacters = 0
    const timer = setTimeout(() => this.#flush(), GATHER_MS)
    this.#timer = timer
    const release = () => this.#timer === timer && this.#flush()
    if (reads.length === 1) first.resolve(this.#readAlone(first).finally(release))
    else this.#readTogether(reads).then(release, release)
  }

  #readTogether(reads: readonly WaitingRead<Reply>[]): Promise<unknown> {
    const keys = [...new Set(reads.map(({ key }) => key))]
    const replies = this.send.group(keys, msUntil(Math.min(...reads.map(({ deadline }) => deadline))))
    for (const read of reads)
      read.resolve(
        replies.then(
          (byKey) => byKey.get(read.key) ?? this.#readAlone(read),
          (error: unknown) => this.#readAfterFailure(read, error),
        ),
      )
    return replies
  }

  /** Another read's key or shorter timeout may have caused the error, and must not fail this one. */
  #readAfterFailure(read: WaitingRead<Reply>, error: unknown): Promise<Reply> {
    const isAboutNode = !(error instanceof MusigError) || error instanceof FalseResponse || error.code === 'UNREACHABLE'
    if (isAboutNode || performance.now() >= read.deadline) throw error
    if (error instanceof Unsupported) this.#aloneUntil = performance.now() + UNSUPPORTED_MS
    return this.#readAlone(read)
  }

  #readAlone({ key, deadline }: WaitingRead<Reply>): Promise<Reply> {
    return this.send.alone(key, msUntil(deadline))
  }
}

const msUntil = (deadline: number): number => Math.max(1, Math.ceil(deadline - performance.now()))

/** Requests the value of a key from a node, with the errors of `requestKey`. */
export type KeyRequester = (endpoint: Endpoint, request: KeyRequest) => Promise<KeyReply>

/** Returns a function that groups the requests which differ only in their keys and timeouts. */
export function groupKeyRequests(nodes: NodeConnections, verifier: ResultVerifier): KeyRequester {
  const groupers = new Map<Endpoint, Map<string, ReadGrouper<KeyReply>>>()
  return (endpoint, request) => {
    const createGrouper = () =>
      new ReadGrouper<KeyReply>({
        alone: (key, timeoutMs) => requestKey(nodes, verifier, endpoint, { ...request, key, timeoutMs }),
        group: (keys, timeoutMs) =>
          requestKeys(nodes, verifier, endpoint, { ...request, keys, timeoutMs, partial: true }),
      })
    const { key, timeoutMs, ...kind } = request
    const byKind = getOrAdd(groupers, endpoint, () => new Map<string, ReadGrouper<KeyReply>>())
    return getOrAdd(byKind, JSON.stringify(kind), createGrouper).read(key, timeoutMs)
  }
}
