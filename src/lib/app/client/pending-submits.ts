/** Keeps the operations that have no outcome yet in the tab's session storage, which survives a reload. */
import type { VersionRange } from '../machine/data-forms.js'

export interface PendingSubmit {
  id: string
  input: unknown
  startedAtMs: number
  /** Grows with each click, even within a millisecond. A call in a browser's storage may lack it. */
  position?: number
  /** Set while a function prepares the input, so that a reload does not end the call unnoticed. */
  lacksInput?: true
  /** Those of the page that has stored the call. A reload may bring a page whose inputs have another unit. */
  versions?: VersionRange | undefined
}

declare const sessionStorage: Record<string, string>

const PREFIX = 'musig:submit:'

export class PendingSubmits {
  readonly #prefix: string

  /** A device's key belongs to one account and one cluster, so the tab's next user sends none of these. */
  constructor(
    publicKey: string,
    private readonly versions?: VersionRange,
  ) {
    this.#prefix = `${PREFIX}${publicKey}:`
  }

  /** Returns the calls in the order of their clicks. */
  list(): (PendingSubmit & { operation: string })[] {
    const all = keysWith(this.#prefix).flatMap((key) => {
      const pending = tryStorage((): PendingSubmit => JSON.parse(String(sessionStorage[key])))
      return pending ? [{ ...pending, operation: key.slice(this.#prefix.length, key.lastIndexOf(':')) }] : []
    })
    return all.sort((a, b) => (a.position ?? a.startedAtMs) - (b.position ?? b.startedAtMs))
  }

  add(operation: string, pending: PendingSubmit): void {
    tryStorage(
      () =>
        (sessionStorage[`${this.#prefix}${operation}:${pending.id}`] = JSON.stringify({
          versions: this.versions,
          ...pending,
        })),
    )
  }

  delete(operation: string, id: string): void {
    tryStorage(() => delete sessionStorage[`${this.#prefix}${operation}:${id}`])
  }
}

/** Deletes the calls of each device whose public key passes the test. */
export function deletePendingSubmits(isSignedOut: (publicKey: string) => boolean): void {
  for (const key of keysWith(PREFIX))
    if (isSignedOut(key.slice(PREFIX.length, key.indexOf(':', PREFIX.length)))) delete sessionStorage[key]
}

function keysWith(prefix: string): string[] {
  return tryStorage(() => Object.keys(sessionStorage).filter((key) => key.startsWith(prefix))) ?? []
}

/** If the storage is blocked or full, an operation is still sent, but is not resumed after a reload. */
function tryStorage<Result>(access: () => Result): Result | undefined {
  try {
    return access()
  } catch {
    return undefined
  }
}
