/**
 * Adds grants to a keyed state machine (protocol/grants.md). The messages in this file can be in
 * receipts, so they must never change.
 */
import { shorten, toHex } from '../../base/bytes.js'
import type { Json } from '../../base/canonical-json.js'
import { LIMITS } from '../model/protocol-limits.js'
import { defaultKeysOf, startDefaultQuery } from './default-keyed-queries.js'
import { GRANTS_PREFIX, grantsIn, isGrant, isGrantsKey, isReader, storedGrants, tooManyGrants } from './grants.js'
import { failedResult, type Guard } from './keyed-application.js'
import type { Grants, KeyedState, KeyedStateMachine, StoredEntry } from './keyed-state-machine.js'
import { LONE_SURROGATE } from './stored-values.js'

/** A call of `grant` or `revoke`. A migration returns it as an entry under the reader's key. */
export type GrantChange = [grant: string, isGranted: boolean]

/** Returns a guard whose state machines can grant and revoke. */
export function withGrants(guard: Guard): Guard {
  return (machine) => {
    let reservedKey: string | undefined
    const apply: KeyedStateMachine['apply'] = (transaction, state, position) => {
      const granting = new GrantingState(state, (key) => (reservedKey ??= key))
      const receipt = machine.apply(transaction, granting.access, position)
      granting.store()
      return receipt
    }
    const applying = guard({ apply, ...(machine.check && { check: machine.check.bind(machine) }) })
    const application = guard(machine)
    const { migrate, migrateSnapshot } = machine
    return {
      ...application,
      apply(transaction, position, read) {
        reservedKey = undefined
        const result = applying.apply(transaction, position, read)
        return reservedKey === undefined ? result : failedResult(describeReservedKey(reservedKey))
      },
      keysOf: (path) => (isGrantsKey(path) ? defaultKeysOf(path) : application.keysOf(path)),
      startQuery: (path) => (isGrantsKey(path) ? startDefaultQuery(path) : application.startQuery(path)),
      ...(migrate && {
        migrate: (key, text) =>
          migrateWithGrants((grants) =>
            guard({ apply, migrate: (_, value) => migrate.call(machine, key, value, grants) }).migrate?.(key, text),
          ),
      }),
      ...(migrateSnapshot && {
        migrateSnapshot: (bytes) =>
          migrateWithGrants((grants) =>
            guard({ apply, migrateSnapshot: () => migrateSnapshot.call(machine, bytes, grants) }).migrateSnapshot?.(
              bytes,
            ),
          ),
      }),
    }
  }
}

/**
 * Returns the entries of one call of a migration, followed by its grant changes. The entries cannot
 * grant, or a migration that renames `kv:KEY` to `KEY` would grant whatever a client has stored.
 */
function migrateWithGrants(migrate: (grants: Grants) => Iterable<StoredEntry> | undefined): StoredEntry[] {
  const changes: StoredEntry[] = []
  const entries = [...(migrate(grantMethods((key, change) => changes.push([key, JSON.stringify(change)]))) ?? [])]
  const reserved = entries.find(([key]) => isGrantsKey(key))
  if (reserved) throw new TypeError(describeReservedKey(reserved[0]))
  return [...entries, ...changes]
}

/** The state of one call. It keeps changed grants as sets, so that each change is cheap. */
class GrantingState {
  readonly access: KeyedState & Grants = {
    get: (key) => (this.#changed.has(key) ? (this.#valueOf(key) ?? undefined) : this.state.get(key)),
    set: (key, value) => this.#set(key, value),
    delete: (key) => this.#set(key, null),
    ...grantMethods((key, change) => this.#change(key, change)),
  }
  readonly #changed = new Map<string, Set<string>>()

  constructor(
    private readonly state: KeyedState,
    private readonly onReservedKey: (key: string) => void,
  ) {}

  store(): void {
    for (const key of this.#changed.keys()) this.state.set(key, this.#valueOf(key))
  }

  #valueOf(key: string): Json {
    return storedGrants(this.#changed.get(key) ?? [])
  }

  /**
   * An application may store values under keys of its clients' choice. Such a write must not even
   * be visible within the call, because a later `grant` would keep the list that it finds.
   */
  #set(key: string, value: Json): void {
    if (typeof key === 'string' && isGrantsKey(key)) this.onReservedKey(key)
    else this.state.set(key, value)
  }

  #change(key: string, [grant, isGranted]: GrantChange): void {
    const grants = this.#changed.get(key) ?? new Set(grantsIn(JSON.stringify(this.state.get(key))))
    this.#changed.set(key, grants)
    if (!isGranted) grants.delete(grant)
    else if (!grants.has(grant)) {
      const problem = tooManyGrants(key, grants.size + 1)
      if (problem !== undefined) throw new TypeError(problem)
      grants.add(grant)
    }
  }
}

function grantMethods(onChange: (key: string, change: GrantChange) => void): Grants {
  return {
    grant: (reader, path, options) => void onChange(keyOf(reader), [grantOf(path, options), true]),
    revoke: (reader, path, options) => void onChange(keyOf(reader), [grantOf(path, options), false]),
  }
}

function keyOf(reader: unknown): string {
  const name = reader instanceof Uint8Array ? toHex(reader.subarray(0, 33)) : reader
  if (typeof name === 'string' && isReader(name)) return GRANTS_PREFIX + name
  throw new TypeError(`a reader must be "all", or a public key as 32 bytes or in lowercase hex, not ${quote(name)}`)
}

/** Only the option makes a prefix. A client could otherwise name its own key `*`, and read all. */
function grantOf(path: unknown, options: unknown): string {
  const { prefix = false, ...others }: { prefix?: unknown } = options ?? {}
  if (typeof (options ?? {}) !== 'object' || typeof prefix !== 'boolean' || Object.keys(others).length > 0)
    throw new TypeError('the options of a grant must be { prefix: true }, { prefix: false } or absent')
  if (typeof path === 'string' && path.includes('*'))
    throw new TypeError(`the path ${quote(path)} has a star; to grant a prefix, pass it with { prefix: true } instead`)
  const grant = typeof path === 'string' && prefix ? `${path}*` : path
  if (isGrant(grant)) return grant
  throw new TypeError(
    `the path of a grant must be a string of 1 to ${LIMITS.keyBytes} bytes in NFC, not ${quote(path)}`,
  )
}

function describeReservedKey(key: string): string {
  return `the key ${quote(key)} is reserved for grants; use grant or revoke`
}

function quote(value: unknown): string {
  // Writing out a deeply nested value could overflow the stack at some nodes and not at others.
  if (typeof value === 'object' && value !== null) return 'an object'
  // The cut can leave half of a surrogate pair, which a receipt cannot contain.
  return shorten(JSON.stringify(value ?? null), LIMITS.keyBytes).replace(LONE_SURROGATE, '')
}
