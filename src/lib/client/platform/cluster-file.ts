/** Reads a cluster file (`cluster.json`), which records the addresses of the signers and peers. */
import { existsSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { toHex } from '../../base/bytes.js'
import { MusigError, reasonOf } from '../../base/errors.js'
import { firstLine, readJsonText, readText } from '../../base/text-decoding.js'
import { type Manifest, readManifest } from '../../protocol/model/manifest.js'
import { systemCode } from '../../system/private-files.js'
import { readLimitedSync } from '../../system/size-limited-read.js'
import { WatchedFile } from '../../system/watched-file.js'
import type { KnownCluster } from './platform.js'

type ClusterFile = KnownCluster & { tokenPath: string }

/**
 * Reads a cluster file, and reloads it when it or its token changes, so that a client follows
 * reconfigurations and rotations. Only the first read throws the errors of `readCluster`.
 */
export function watchCluster(file: string): WatchedFile<ClusterFile> {
  return new WatchedFile(
    resolve(file),
    readCluster,
    (_error, last) => last,
    ({ tokenPath }) => tokenPath,
  )
}

/**
 * Reads the addresses from a cluster file, and the token and the manifests from the files next to
 * it. Throws `NOT_FOUND` if the file is missing, and `BAD_INPUT` or `BAD_ENCODING` if a file is
 * unreadable or malformed.
 */
function readCluster(file: string): ClusterFile {
  const path = resolve(file)
  let content: Uint8Array
  try {
    content = readLimitedSync(path)
  } catch (error) {
    if (systemCode(error) === 'EFBIG') throw unreadable(path, error)
    throw new MusigError('NOT_FOUND', `there is no cluster at ${path}; start one with: musig cluster up`, {
      cause: error,
    })
  }
  const json = readJsonText(readText(content, path), path)
  const { addresses, peers, tokenFile = 'token' } = addressesIn(json, path)
  const known: ClusterFile = {
    tokenPath: resolve(dirname(path), tokenFile),
    addresses,
    peers,
    evicted: evictedIn(json),
    publicKeys: (json as { signers: { publicKey?: string }[] }).signers.map(({ publicKey }) => publicKey),
    manifest: latestManifestIn(json, dirname(path)),
  }
  if (addresses.some((address) => address.startsWith('https:'))) known.linkKeys = linkKeysIn(json, dirname(path))
  try {
    const token = readToken(known.tokenPath)
    return { ...known, token, localToken: localTokenOf(addresses, known.manifest, token) }
  } catch {
    // The caller may give a token of its own.
    return known
  }
}

/**
 * Returns `token` if the nodes at these addresses prove it on each connection, as those of a local
 * cluster do. In a stored cluster whose manifest has no salt, the peers have no token to prove.
 */
export function localTokenOf(
  addresses: readonly string[],
  manifest: Manifest | undefined,
  token: string,
): string | undefined {
  return manifest?.salt !== undefined && addresses.every((address) => address.startsWith('http:')) ? token : undefined
}

/** Returns the indexes of the evicted signers. The list of signers must have been validated. */
function evictedIn(json: unknown): number[] {
  const { signers } = json as { signers: { evictedIn?: unknown }[] }
  return signers.flatMap((signer, index) => (typeof signer.evictedIn === 'number' ? [index] : []))
}

function latestManifestIn(json: unknown, folder: string): Manifest | undefined {
  const { manifest, epochs } = json as { manifest?: unknown; epochs?: { manifest?: unknown }[] }
  const name = (Array.isArray(epochs) ? epochs.at(-1)?.manifest : undefined) ?? manifest
  const path = typeof name === 'string' ? resolve(folder, name) : undefined
  return path !== undefined && existsSync(path) ? readManifestFile(path) : undefined
}

/** Returns the manifests of all epochs that a cluster file lists, oldest first. Throws `BAD_INPUT` or `BAD_ENCODING`. */
export function savedManifestsOf(file: string): Manifest[] {
  return manifestsIn(readJsonText(readText(readLimitedSync(file), file), file), dirname(file))
}

function manifestsIn(json: unknown, folder: string): Manifest[] {
  const { manifest, epochs } = json as { manifest: string; epochs: { manifest: string }[] }
  return [{ manifest }, ...epochs].map((epoch) => readManifestFile(resolve(folder, epoch.manifest)))
}

/** Returns the link key of each signer, from the manifests of all epochs that the file lists. */
function linkKeysIn(json: unknown, folder: string): (Uint8Array | undefined)[] {
  const { signers } = json as { signers: { publicKey: string }[] }
  const manifests = manifestsIn(json, folder)
  const keys = new Map(
    manifests.flatMap((one) => one.signers.map((signer) => [toHex(signer.publicKey), signer.linkKey])),
  )
  return signers.map(({ publicKey }) => keys.get(publicKey))
}

function readManifestFile(path: string): Manifest {
  let content: Uint8Array
  try {
    content = readLimitedSync(path)
  } catch (error) {
    throw unreadable(path, error)
  }
  return readManifest(readJsonText(readText(content, path), path))
}

function unreadable(path: string, cause: unknown): MusigError {
  return new MusigError('BAD_INPUT', `cannot read ${path}: ${reasonOf(cause)}`, { cause })
}

/**
 * Reads a token from a file. Throws `NOT_FOUND` if the file cannot be read, and `BAD_INPUT` if it
 * is blank.
 */
export function readToken(path: string): string {
  let bytes: Uint8Array
  try {
    bytes = readLimitedSync(path)
  } catch (error) {
    throw new MusigError('NOT_FOUND', `the token in ${path} cannot be read: ${reasonOf(error)}`, { cause: error })
  }
  const token = tokenIn(readText(bytes, path))
  if (token === '') throw new MusigError('BAD_INPUT', `${path} holds no token`)
  return token
}

/** Extracts the token from the text of a file: the first line that is not blank. */
export function tokenIn(text: string): string {
  return firstLine(text.trim()).trim()
}

function addressesIn(json: unknown, path: string): { addresses: string[]; peers: string[]; tokenFile?: string } {
  const {
    signers,
    peers: others,
    tokenFile,
  } = (json ?? {}) as { signers?: unknown; peers?: unknown; tokenFile?: unknown }
  const [addresses, peers] = [urlsIn(signers), urlsIn(others ?? [])]
  if (addresses && peers) return { addresses, peers, ...(typeof tokenFile === 'string' && { tokenFile }) }
  throw new MusigError('BAD_INPUT', `${path} is not a cluster file: it does not list the signers' addresses`)
}

function urlsIn(list: unknown): string[] | undefined {
  return Array.isArray(list) && list.every((entry) => typeof entry?.url === 'string')
    ? list.map(({ url }) => String(url))
    : undefined
}
