/** Keeps a page's key in IndexedDB. Scripts of its origin can sign with it, but cannot copy it. */
import { fromHex, toHex } from '../base/bytes.js'
import { MusigError, reasonOf } from '../base/errors.js'
import type { SigningKey } from '../client/signing-key.js'

type PrivateKey = Parameters<typeof crypto.subtle.sign>[1]
type StoredKey = { publicKey: string; privateKey: PrivateKey }

/** The parts of IndexedDB that this file uses. The package is compiled without the DOM's types. */
interface Request<Result> {
  result: Result
  error: unknown
  onsuccess(): void
  onerror(): void
}
interface KeyTransaction {
  objectStore(name: string): {
    get(name: string): Request<StoredKey | undefined>
    put(key: StoredKey, name: string): void
  }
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

/** Returns the key of this name. Creates it if there is none, or if it has the public key `refused`. */
export async function openDeviceKey(name: string, refused?: string): Promise<SigningKey> {
  if (!globalThis.crypto?.subtle)
    throw new MusigError(
      'UNSUPPORTED',
      'this page cannot create a key without WebCrypto; open it over https or at localhost',
    )
  const created = await generateKey().catch((cause: unknown) => {
    throw unsupported('create an Ed25519 key with WebCrypto', cause, `update it to at least ${OLDEST_BROWSERS}`)
  })
  const { publicKey, privateKey } = await storeIfNeeded(name, created, refused).catch((cause: unknown) => {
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
async function storeIfNeeded(name: string, created: StoredKey, refused: string | undefined): Promise<StoredKey> {
  const opening = indexedDB.open(DATABASE)
  opening.onupgradeneeded = () => opening.result.createObjectStore(STORE)
  const database = await resultOf(opening)
  try {
    const transaction = database.transaction(STORE, 'readwrite', { durability: 'strict' })
    const keys = transaction.objectStore(STORE)
    const stored = await resultOf(keys.get(name))
    if (stored && stored.publicKey !== refused) return stored
    // Some browsers store a key that they cannot read again. Each visit would then enrol another
    // device, and displace the account's other ones. Copying a key uses the same encoding.
    if (!structuredClone(created)?.privateKey) throw new Error('a stored key cannot be read again')
    keys.put(created, name)
    await new Promise<void>((resolve, reject) => {
      transaction.oncomplete = resolve
      transaction.onabort = () => reject(transaction.error)
    })
    return created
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
