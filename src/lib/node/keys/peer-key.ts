/**
 * The link key of a peer. It is created at the first start, stored in the peer's folder (mode
 * 0600), and not listed in any manifest. Signers recognize and admit the peer by this key, so an
 * attacker who steals it can read everything that the peer can.
 */
import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { Ed25519 } from '../../base/bls/backend.js'
import { equalBytes } from '../../base/bytes.js'
import { bytes, fromJson, object, oneOf, toJson, uint } from '../../base/codec.js'
import { MusigError } from '../../base/errors.js'
import { readText } from '../../base/text-decoding.js'
import { makePrivateFolder, readPrivateBytes, writePrivateFile } from '../../system/private-files.js'

/** The last part of every error about a lost or damaged key file. `cluster up` recognizes it. */
export const PEER_KEY_ADVICE = 'restore the file, or start with an empty folder'

/** An Ed25519 key. Never print or log the secret, or put it into an error. */
export interface PeerKey {
  linkKey: Uint8Array
  linkSecretKey: Uint8Array
}

const FILE = 'peer-key.json'
const SECRET_BYTES = 32
const fileCodec = object({
  schema: uint(1),
  kind: oneOf(['peer']),
  linkKey: bytes(SECRET_BYTES),
  linkSecretKey: bytes(SECRET_BYTES),
})

/**
 * Returns the key in a peer's folder, creating the key and the folder for a new peer. Throws
 * `BAD_INPUT` if other users can access them, or if an existing peer's key is damaged or missing.
 */
export async function loadOrCreatePeerKey(folder: string, ed25519: Ed25519): Promise<PeerKey> {
  await makePrivateFolder(folder)
  const path = join(folder, FILE)
  if (!existsSync(path)) {
    if (existsSync(join(folder, 'records')))
      throw new MusigError(
        'BAD_INPUT',
        `the key file ${path} is missing, but the records in ${folder} belong to that key; ${PEER_KEY_ADVICE}`,
      )
    await createPeerKey(path, ed25519)
  }
  return readPeerKey(path, ed25519)
}

/** Writes a new key to a file. Throws `ALREADY_EXISTS` or `BAD_INPUT`. */
export async function createPeerKey(path: string, ed25519: Ed25519): Promise<PeerKey> {
  const linkSecretKey = Uint8Array.from(randomBytes(SECRET_BYTES))
  const key = { linkKey: ed25519.publicKey(linkSecretKey), linkSecretKey }
  const json = toJson(fileCodec, { schema: 1, kind: 'peer', ...key })
  await writePrivateFile(path, `${JSON.stringify(json, null, 2)}\n`)
  return key
}

/** Throws `NOT_FOUND`, or `BAD_INPUT` if the file is damaged or other users can access it. */
export async function readPeerKey(path: string, ed25519: Ed25519): Promise<PeerKey> {
  return readKey(await readPrivateBytes(path), path, ed25519)
}

function readKey(content: Uint8Array, path: string, ed25519: Ed25519): PeerKey {
  try {
    const { linkKey, linkSecretKey } = fromJson(fileCodec, JSON.parse(readText(content, path)), path)
    if (equalBytes(ed25519.publicKey(linkSecretKey), linkKey)) return { linkKey, linkSecretKey }
  } catch {
    // Discard the original error, because it may quote the secret.
  }
  throw new MusigError('BAD_INPUT', `${path} is not a valid peer key; ${PEER_KEY_ADVICE}`)
}
