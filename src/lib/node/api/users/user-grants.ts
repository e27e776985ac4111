/** Checks the paths of one request or watch against its user's grants (building/accounts.md). */
import { dropOldest, getOrAdd } from '../../../base/collections.js'
import { MusigError } from '../../../base/errors.js'
import { excerpt } from '../../../base/normalize-user-input.js'
import { grantsIn, grantsKeysOf, mayRead } from '../../../protocol/machines/grants.js'
import { hasGrants } from '../../../protocol/machines/state-machine-versions.js'
import { HttpError } from '../request-validation.js'
import type { NodeStatusSource } from '../status/node-status.js'

const MAX_PARSED_LISTS = 256
/** A shorter text is parsed again, so that the many short lists do not displace the long ones. */
const LONG_LIST_LENGTH = 256

/** Never `NOT_FOUND`, which a client takes for a verified absence if enough signers send it. */
class NotGranted extends HttpError {
  constructor(
    private readonly paths: readonly string[],
    reason: string,
  ) {
    const others = paths.length > 1 ? ` and ${paths.length - 1} more` : ''
    super(403, `this user may not read “${excerpt(paths[0] ?? '')}”${others}: ${reason}`)
  }

  override get fields(): object {
    return { keys: this.paths }
  }
}

export class UserGrants {
  readonly keys: readonly string[]
  /** What each of these keys held after a number of batches. */
  readonly #latest: ({ batches: number; grants: readonly string[] } | undefined)[] = []

  /**
   * All users of a node share `parsed`, which has recent long lists by their stored text. Without
   * `publicKey`, only the grants to all count, so a banned customer gains nothing from a public token.
   */
  constructor(
    private readonly state: Pick<NodeStatusSource, 'executor' | 'results' | 'manifest'>,
    private readonly publicKey: string | undefined,
    private readonly parsed: Map<string, readonly string[]>,
  ) {
    this.keys = grantsKeysOf(publicKey)
  }

  /** Whether the user has a grant of its own. Undefined if the state cannot be read now. */
  get hasOwn(): boolean | undefined {
    const own = this.publicKey && this.#isSupported ? this.#read(0, this.state.executor.executedBatches) : []
    return own && own.length > 0
  }

  /**
   * Checks paths against the state after a number of batches, by default the committed state.
   * Returns `unknown` if that state cannot be read now.
   */
  check(paths: readonly string[], batches = this.state.executor.executedBatches): 'granted' | 'unknown' | HttpError {
    if (!this.#isSupported)
      return new NotGranted(paths, 'the state machine has no grants, which need the sandbox engine quickjs4')
    let refused = paths
    // The shared key comes last, so that a slow transaction on it delays no read of a user's own data.
    for (const index of this.keys.keys()) {
      const grants = this.#read(index, batches)
      if (!grants) return 'unknown'
      refused = refused.filter((path) => !mayRead(this.publicKey, grants, path))
      if (refused.length === 0) return 'granted'
    }
    const reader = this.publicKey ? `the key ${this.publicKey}` : 'all users, and this token is read-only; sign in'
    return new NotGranted(refused, `the application has not granted that to ${reader}`)
  }

  /** Throws unless the paths are granted after all started batches, which a read can include. */
  async require(paths: readonly string[], limitMs: number): Promise<void> {
    const { executor } = this.state
    const { startedBatches } = executor.queue
    // The queue calls this function, and must not get its errors.
    const check = (): 'granted' | 'unknown' | MusigError => {
      try {
        return this.check(paths, Math.max(startedBatches, executor.executedBatches))
      } catch (error) {
        if (error instanceof MusigError) return error
        throw error
      }
    }
    let verdict = check()
    const isSettled = () => {
      if (verdict === 'unknown') verdict = check()
      return verdict !== 'unknown' || executor.queue.isHalted
    }
    if (verdict === 'unknown') await executor.queue.until(isSettled, limitMs)
    if (verdict !== 'granted') throw verdict === 'unknown' ? unknownGrantsError() : verdict
  }

  /** Under any other engine, a client may have tricked the application into writing these keys. */
  get #isSupported(): boolean {
    return hasGrants(this.state.executor.runtime.name ?? this.state.manifest.machine)
  }

  #read(index: number, batches: number): readonly string[] | undefined {
    const latest = this.#latest[index]
    if (latest?.batches === batches) return latest.grants
    const text = this.state.results.values.read(this.keys.slice(index, index + 1), batches)?.[0]?.text
    if (text === undefined) return undefined
    const grants =
      text === null
        ? []
        : text.length < LONG_LIST_LENGTH
          ? grantsIn(text)
          : getOrAdd(this.parsed, text, () => grantsIn(text))
    dropOldest(this.parsed, MAX_PARSED_LISTS)
    this.#latest[index] = { batches, grants }
    return grants
  }
}

/** The code makes a client try another signer. */
export function unknownGrantsError(): MusigError {
  return new MusigError('BUSY', 'this node cannot confirm the user’s current grants; try another node')
}
