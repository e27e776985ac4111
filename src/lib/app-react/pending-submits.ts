/** Keeps the operations that have no outcome yet in the tab's session storage, which survives a reload. */

export interface PendingSubmit {
  id: string
  input: unknown
  startedAtMs: number
}

declare const sessionStorage: Record<string, string>

const prefixOf = (publicKey: string): string => `musig:submit:${publicKey}:`

export class PendingSubmits {
  readonly #prefix: string

  /** A device's key belongs to one account and one cluster, so the tab's next user sends none of these. */
  constructor(publicKey: string, operation: string) {
    this.#prefix = `${prefixOf(publicKey)}${operation}:`
  }

  /** Returns the oldest first. */
  list(): PendingSubmit[] {
    const all = keysWith(this.#prefix).flatMap(
      (key) => tryStorage((): PendingSubmit => JSON.parse(String(sessionStorage[key]))) ?? [],
    )
    return all.sort((a, b) => a.startedAtMs - b.startedAtMs)
  }

  add(pending: PendingSubmit): void {
    tryStorage(() => (sessionStorage[this.#prefix + pending.id] = JSON.stringify(pending)))
  }

  delete({ id }: PendingSubmit): void {
    tryStorage(() => delete sessionStorage[this.#prefix + id])
  }
}

export function deletePendingSubmits(publicKey: string): void {
  for (const key of keysWith(prefixOf(publicKey))) delete sessionStorage[key]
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
