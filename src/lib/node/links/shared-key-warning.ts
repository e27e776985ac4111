/**
 * Warns about two peers with one key. A signer keeps only the newest session of a key, so such
 * peers keep displacing each other. Both ends of the link notice that.
 */
import type { TransportLog } from './transport-options.js'

/** A restart or a broken connection replaces one session. This many in a period cause a warning. */
const REPLACEMENTS = 3
const PERIOD_MS = 60_000
/** Anyone can dial with new keys, so at most this many are counted in one period. */
const MAX_KEYS = 16

export class SharedKeyWarning {
  #counted = { since: Number.NEGATIVE_INFINITY, byKey: new Map<string, number>() }

  constructor(
    private readonly log: TransportLog | undefined,
    private readonly now = () => performance.now(),
  ) {}

  /** Counts a session of `key` that a newer one replaced. `fields` describe the link in the log. */
  onReplaced(key: string, fields: object): void {
    const now = this.now()
    if (now - this.#counted.since >= PERIOD_MS) this.#counted = { since: now, byKey: new Map() }
    const { byKey } = this.#counted
    if (!byKey.has(key) && byKey.size >= MAX_KEYS) return
    const count = (byKey.get(key) ?? 0) + 1
    byKey.set(key, count)
    if (count === REPLACEMENTS)
      this.log?.warn(
        { key, ...fields },
        'two peers seem to use the same key, because its sessions keep replacing each other; if a peer’s store was copied, start that peer with a new folder, in which it creates its own key',
      )
  }
}

/** The reason with which a signer closes the older session. Other versions send this text too. */
export const REPLACED_REASON = 'replaced by a newer session'
