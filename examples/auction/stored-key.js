// Keeps a key in IndexedDB. Scripts of this origin can sign with it, but none can read or copy it.
const resultOf = (request) =>
  new Promise((resolve, reject) => {
    request.onsuccess = () => resolve(request.result)
    request.onerror = () => reject(request.error)
  })

export async function openKey(name) {
  const opening = indexedDB.open('auction')
  opening.onupgradeneeded = () => opening.result.createObjectStore('keys')
  const database = await resultOf(opening)
  const created = await crypto.subtle.generateKey('Ed25519', false, ['sign', 'verify'])
  // With one transaction, two tabs cannot each store a key of their own.
  const keys = database.transaction('keys', 'readwrite', { durability: 'strict' }).objectStore('keys')
  const pair = (await resultOf(keys.get(name))) ?? created
  if (pair === created) keys.add(pair, name)
  await new Promise((resolve, reject) => {
    keys.transaction.oncomplete = resolve
    keys.transaction.onabort = () => reject(keys.transaction.error)
  })
  database.close()
  return {
    publicKey: new Uint8Array(await crypto.subtle.exportKey('raw', pair.publicKey)),
    sign: (message) => crypto.subtle.sign('Ed25519', pair.privateKey, message),
  }
}
