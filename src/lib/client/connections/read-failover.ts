/**
 * Moves reads away from a signer that is cut off from the others. Such a signer still responds, but
 * with old state. When a response is slow, or does not show that it is recent, the client checks
 * whether the signer can commit. If it cannot and another signer can, the read is repeated there.
 */
import { MusigError } from '../../base/errors.js'
import { within } from '../../system/within.js'
import type { NodeConnections, NodeRequest } from './node-connections.js'

/** How long a read waits for its response before each check of the signer, in milliseconds. */
const SLOW_MS = 500
/** How long the other signers have to respond to the signer that is checked, in milliseconds. */
export const CHECK_MS = 500
/** How long the result of a check is reused, in milliseconds. */
const CHECK_VALID_MS = 1_000

/** A read of state that changes. */
export interface StateRead extends Omit<NodeRequest, 'method' | 'signal'> {
  /** Whether a response is good enough without a check of the signer that sent it. */
  isRecent?: (document: object) => boolean
}

export class ReadFailover {
  readonly #checks = new Map<number, { at: number; canCommit: Promise<boolean> }>()

  constructor(private readonly nodes: NodeConnections) {}

  /**
   * Performs a read like `NodeConnections.request`, with failover. If no signer can commit, returns
   * the first response, because only old state is available.
   */
  async read({ isRecent = () => false, ...request }: StateRead): Promise<unknown> {
    const { nodes } = this
    const method = request.body === undefined ? 'GET' : 'POST'
    const signer = nodes.indexOf(request.order[0])
    if (request.order.length === 1) return nodes.request({ ...request, method })
    const deadline = performance.now() + request.timeoutMs
    const abandoned = new AbortController()
    const response = nodes.request({ ...request, method, signal: abandoned.signal })
    const verdict = response.then(
      (document) => (isRecent(document as object) ? 'final' : 'doubtful'),
      (error: unknown) => (error instanceof MusigError && error.code === 'NOT_FOUND' ? 'doubtful' : 'final'),
    )
    for (;;) {
      const state = await within(verdict, SLOW_MS)
      if (state === 'final') return response
      const replacement = await this.#replacementFor(signer)
      const timeoutMs = deadline - performance.now()
      if (replacement !== undefined && timeoutMs > 0) {
        abandoned.abort()
        nodes.prefer(replacement)
        return nodes.request({ ...request, method, timeoutMs, order: nodes.order() })
      }
      if (state === 'doubtful') return response
    }
  }

  /** Returns a signer that can commit, if `signer` cannot. */
  async #replacementFor(signer: number): Promise<number | undefined> {
    if (await this.#canCommit(signer)) return undefined
    const checks = this.nodes.signers.map((other) => ({ other, canCommit: this.#canCommit(other) }))
    for (const { other, canCommit } of checks) if (other !== signer && (await canCommit)) return other
    return undefined
  }

  #canCommit(signer: number): Promise<boolean> {
    const now = performance.now()
    const last = this.#checks.get(signer)
    if (last && now - last.at < CHECK_VALID_MS) return last.canCommit
    const canCommit = this.nodes.canCommit(signer, CHECK_MS)
    this.#checks.set(signer, { at: now, canCommit })
    return canCommit
  }
}
