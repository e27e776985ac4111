/**
 * Remembers the public keys that this browser has deleted, without their accounts. The next sign-in lets the
 * issuer forget them. Five sign-ins at one computer would otherwise displace the account's other devices.
 */

const ITEM = 'musig:deleted-keys'
/** Nothing says whose a key was, so it stays until this many people have signed out after its owner. */
const MAX_KEYS = 30

/** The package is compiled without the DOM's types. Node warns if a program touches its `localStorage`. */
const scope = globalThis as { location?: unknown; localStorage?: Record<string, string | undefined> }

export function deletedKeys(): string[] {
  try {
    return (scope.location ? scope.localStorage?.[ITEM]?.match(/[0-9a-f]{64}/g) : undefined) ?? []
  } catch {
    return []
  }
}

export function recordDeletedKey(publicKey: string): void {
  const keys = [...deletedKeys(), publicKey].slice(-MAX_KEYS)
  try {
    if (scope.location && scope.localStorage) scope.localStorage[ITEM] = keys.join()
  } catch {
    // If the storage is blocked or full, the key stays enrolled until other devices displace it.
  }
}
