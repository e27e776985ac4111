/** Keeps a page's key in IndexedDB. Scripts of its origin can sign with it, but cannot copy it. */
import { fromHex, toHex } from '../../base/bytes.js'
import { MusigError, reasonOf } from '../../base/errors.js'
import type { SigningKey } from '../../client/signing-key.js'
import { recordDeletedKey } from './deleted-keys.js'

type PrivateKey = Parameters<typeof crypto.subtle.sign>[1]
/** `path` is that of the login server, of which an origin can have several. A stored key may lack it. */
type StoredKey = { publicKey: string; privateKey: PrivateKey; path?: string }

/** Whose key it is. A key belongs to one account for ever, so people who share a browser need one each. */
export type KeyOwner = { path: string; clusterId: string; account: string }
export type DeviceKeyEntry = { publicKey: string; account: string; path: string | undefined }

/** The parts of IndexedDB that this file uses. The package is compiled without the DOM's types. */
interface Request<Result> {
  result: Result
  error: unknown
  onsuccess(): void
  onerror(): void
}
interface KeyStore {
  get(name: string): Request<StoredKey | undefined>
  getAllKeys(): Request<string[]>
  put(key: StoredKey, name: string): void
  delete(name: string): void
}
interface KeyTransaction {
  objectStore(name: string): KeyStore
  error: unknown
  oncomplete(): void
  onabort(): void
}
interface Database {
  createObjectStore(name: string): void
  transaction(store: string, mode: 'readwrite', options: { durability: 'strict' }): KeyTransaction
  close(): void
}
declare const indexedDB: { open(name: string): Request<Database> & { onupgradeneeded(): void } }

const DATABASE = 'musig'
const STORE = 'keys'
const OLDEST_BROWSERS = 'Chrome or Edge 137, Firefox 136, or Safari 17.4'

/** Returns the owner's key. Creates it if there is none, or if it has the public key `refused`. */
export async function openDeviceKey({ path, clusterId, account }: KeyOwner, refused?: string): Promise<SigningKey> {
  if (!globalThis.crypto?.subtle)
    throw new MusigError(
      'UNSUPPORTED',
      'this page cannot create a key without WebCrypto; open it over https or at localhost',
    )
  const created = await generateKey().catch((cause: unknown) => {
    throw unsupported('create an Ed25519 key with WebCrypto', cause, `update it to at least ${OLDEST_BROWSERS}`)
  })
  const storing = storeIfNeeded(`${clusterId} ${account}`, { ...created, path }, refused)
  const { publicKey, privateKey } = await storing.catch((cause: unknown) => {
    const advice = `leave private browsing, allow this site to store data, or update to at least ${OLDEST_BROWSERS}`
    throw unsupported('store an Ed25519 key in IndexedDB', cause, advice)
  })
  return { publicKey: fromHex(publicKey), sign: (message) => crypto.subtle.sign('Ed25519', privateKey, message) }
}

function unsupported(action: string, cause: unknown, advice: string): MusigError {
  return new MusigError('UNSUPPORTED', `this browser cannot ${action} (${reasonOf(cause)}); ${advice}`, { cause })
}

async function generateKey(): Promise<StoredKey> {
  const pair = await crypto.subtle.generateKey('Ed25519', false, ['sign', 'verify'])
  const { publicKey, privateKey } = pair as Record<'publicKey' | 'privateKey', PrivateKey>
  return { publicKey: toHex(new Uint8Array(await crypto.subtle.exportKey('raw', publicKey))), privateKey }
}

/** It reads and writes in one transaction, so that two tabs cannot each store a key of their own. */
function storeIfNeeded(name: string, created: StoredKey, refused: string | undefined): Promise<StoredKey> {
  return inTransaction(async (keys, completion) => {
    const stored = await resultOf(keys.get(name))
    if (stored && stored.publicKey !== refused) {
      // The key itself is durable already, so the page need not wait for the transaction.
      if (stored.path === undefined) keys.put({ ...created, ...stored }, name)
      return stored
    }
    // Some browsers store a key that they cannot read again. Each visit would then enrol another
    // device, and displace the account's other ones. Copying a key uses the same encoding.
    if (!structuredClone(created)?.privateKey) throw new Error('a stored key cannot be read again')
    keys.put(created, name)
    await completion
    return created
  })
}

/** Deletes the keys that pass the test, and returns the public keys of the others. */
export function deleteDeviceKeys(shouldDelete: (key: DeviceKeyEntry) => boolean): Promise<string[]> {
  return inTransaction(async (keys, completion) => {
    const kept: string[] = []
    const deleted: string[] = []
    for (const name of await resultOf(keys.getAllKeys())) {
      const stored = await resultOf(keys.get(name))
      const account = name.slice(name.lastIndexOf(' ') + 1)
      const isKept = stored && !shouldDelete({ publicKey: stored.publicKey, path: stored.path, account })
      if (stored) (isKept ? kept : deleted).push(stored.publicKey)
      if (!isKept) keys.delete(name)
    }
    await completion
    for (const publicKey of deleted) recordDeletedKey(publicKey)
    return kept
  })
}

/** `completion` resolves when the changes are durable. */
async function inTransaction<Result>(
  work: (keys: KeyStore, completion: Promise<void>) => Promise<Result>,
): Promise<Result> {
  const opening = indexedDB.open(DATABASE)
  opening.onupgradeneeded = () => opening.result.createObjectStore(STORE)
  const database = await resultOf(opening)
  try {
    const transaction = database.transaction(STORE, 'readwrite', { durability: 'strict' })
    const completion = new Promise<void>((resolve, reject) => {
      transaction.oncomplete = resolve
      transaction.onabort = () => reject(transaction.error)
    })
    completion.catch(() => {})
    return await work(transaction.objectStore(STORE), completion)
  } finally {
    database.close()
  }
}

function resultOf<Result>(request: Request<Result>): Promise<Result> {
  return new Promise((resolve, reject) => {
    request.onsuccess = () => resolve(request.result)
    request.onerror = () => reject(request.error)
  })
}
