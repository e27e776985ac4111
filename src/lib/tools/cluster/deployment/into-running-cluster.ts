/** Completes the inputs of `musig deploy` for a signer that joins a running cluster, replaces another, or moves. */
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { equalBytes, type Id, toHex } from '../../../base/bytes.js'
import { MusigError, present } from '../../../base/errors.js'
import { listOf } from '../../../base/normalize-user-input.js'
import { type LockedKey, readFilePassphrase } from '../../../base/passphrase.js'
import type { StoredKey } from '../../../node/keys/keyring.js'
import { readAddressBook } from '../../../node/process/config-files.js'
import { checkConnectable, isSameAddress } from '../../../node/process/validate-advertised-addresses.js'
import type { Manifest } from '../../../protocol/model/manifest.js'
import { signerIndexOf } from '../../../protocol/model/reconfiguration.js'
import { linkUrl } from '../../../system/address-validation.js'
import { makeTemporaryFolder } from '../../../system/temporary-folder.js'
import { writeJson } from '../cluster-folder.js'
import { openSignerKey } from '../members/own-list.js'
import { adoptSuccessors, signerKeysIn, withoutPredecessors } from '../members/successor-key.js'
import { fingerprintOf, type LateSigner, readClusterInputs, readGenesisManifest } from './cluster-inputs.js'
import { fetchRunningCluster, type RunningCluster } from './fetch-running-cluster.js'
import type { DeployOptions } from './write-deployment.js'

export const NOT_ASKED =
  'the signers were not asked, so give every later version of the application with --machine-file'

export interface LateOptions {
  /** The signer's link address. */
  address: string | undefined
  isOffline: boolean
  warn: (line: string) => void
}

/**
 * Runs `work` with the present addresses and all versions of the application, if the signer has
 * a new address or is no founder. Throws `NOT_FOUND`, `BAD_INPUT` or `UNREACHABLE`.
 */
export async function withRunningCluster<T>(
  options: DeployOptions,
  { address, isOffline, warn }: LateOptions,
  work: (options: DeployOptions) => Promise<T>,
): Promise<T> {
  if (options.update) return work(options)
  const genesis = await readGenesisManifest(options.manifest, options.crypto.bls)
  const book = new Map(await readAddressBook(options.addresses, genesis))
  const keys = await signerKeysIn(options.ring)
  const listed = withoutPredecessors(keys.filter(({ publicKey }) => book.has(toHex(publicKey))))
  const isFounder = ({ publicKey }: StoredKey) => signerIndexOf(genesis, publicKey) >= 0
  if (address === undefined && (listed.length !== 1 || listed.some(isFounder))) return work(options)
  const candidates = address === undefined ? listed : ownKeysAmong(keys, options.ring.folder)
  const url = linkUrl(address ?? book.get(toHex(candidates[0]?.publicKey ?? new Uint8Array())) ?? '', '--address')
  checkConnectable({ owner: 'your signer', url })
  const fingerprint = options.usesSignerNames
    ? await fingerprintOf(await readClusterInputs(genesis, options))
    : undefined
  const folder = makeTemporaryFolder('musig-deploy-')
  try {
    const asksSigners = !isOffline && options.proposal === undefined && url.protocol === 'wss:'
    const { key, cluster } = asksSigners
      ? await fetchWithAny(candidates, options, { genesis, addresses: [...book.values()], folder })
      : { key: present(candidates[0], 'a key of the keyring'), cluster: undefined }
    if (!cluster) warn(NOT_ASKED)
    if (cluster) await adoptSuccessors(options.ring, cluster.manifest)
    const addresses = join(folder, 'addresses.json')
    const entries = [...presentAddresses(book, cluster, key, url)]
    await writeJson(
      addresses,
      entries.map(([publicKey, url], index) => ({ index, url, publicKey })),
    )
    const late: LateSigner = { publicKey: key.publicKey, fingerprint, ...(cluster && learnedFrom(cluster, key)) }
    // The archive's tokens may have been revoked since it was written.
    const access = options.access === options.archiveAccess ? undefined : options.access
    const machineFiles = [...(options.machineFiles ?? []), ...(cluster?.machineFiles ?? [])]
    return await work({ ...options, addresses, machineFiles, access, operators: undefined, late })
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
}

/** Returns the keyring's only signer key, after its successor if it has one. */
function ownKeysAmong(keys: readonly StoredKey[], folder: string): readonly StoredKey[] {
  const names = [...new Set(keys.map(({ name }) => name))]
  if (names.length === 1) return keys
  throw new MusigError(
    names.length === 0 ? 'NOT_FOUND' : 'BAD_INPUT',
    `--address is that of one signer, but ${folder} has ${names.length === 0 ? 'no signer’s key' : `the keys ${listOf(names)}`}; give a folder with only that signer’s key with --keys`,
  )
}

/** While a replacement is pending, the signers know only the old key. */
export async function fetchWithAny(
  [key, ...others]: readonly StoredKey[],
  options: DeployOptions,
  request: { genesis: Manifest; addresses: string[]; folder: string },
): Promise<{ key: StoredKey; cluster: RunningCluster }> {
  const { ring, crypto, machineFiles: known = [] } = options
  const stored = present(key, 'a key of the keyring')
  const passphrase = async (locked: LockedKey) => {
    const { bytes, file } = await options.passphrase(stored)
    return readFilePassphrase(bytes, file, locked, () => undefined)
  }
  const opened = await openSignerKey({ ring, crypto, passphrase }, stored)
  try {
    return { key: stored, cluster: await fetchRunningCluster({ ...request, crypto, known, key: opened }) }
  } catch (error) {
    if (others.length === 0 || !(error instanceof MusigError) || error.code !== 'UNREACHABLE') throw error
    return fetchWithAny(others, options, request)
  }
}

/**
 * A founder's address changes only to one at which it has proved its key, because a signer does not
 * start if two founders have the same. The signer's own entry comes last, so that it counts as the
 * successor of any other at its address.
 */
function presentAddresses(
  given: ReadonlyMap<Id, string>,
  cluster: RunningCluster | undefined,
  own: StoredKey,
  url: URL,
): Map<Id, string> {
  const book = new Map(given)
  for (const signer of cluster?.manifest.signers ?? []) {
    const key = toHex(signer.publicKey)
    const address = cluster?.proved.get(key) ?? book.get(key) ?? cluster?.lists.of(signer).get('addresses')?.link
    if (address !== undefined && isUsable(address, url)) book.set(key, address)
  }
  book.delete(toHex(own.publicKey))
  return book.set(toHex(own.publicKey), url.origin)
}

/** Another member may have signed any address. */
function isUsable(address: string, own: URL): boolean {
  try {
    checkConnectable({ owner: 'a signer', url: new URL(address) })
    return !isSameAddress(new URL(address), own)
  } catch {
    return false
  }
}

function learnedFrom(
  { manifest, lists }: RunningCluster,
  own: StoredKey,
): Pick<LateSigner, 'manifest' | 'list' | 'apis'> {
  const self = present(
    manifest.signers.find(({ publicKey }) => equalBytes(publicKey, own.publicKey)),
    'the own signer',
  )
  const signed = manifest.signers.flatMap((signer) => {
    const api = signer === self ? undefined : lists.of(signer).get('addresses')?.api
    return api ? [[toHex(signer.publicKey), api] as const] : []
  })
  const isUnique = (api: string) => signed.filter(([, other]) => other === api).length === 1
  return { manifest, list: lists.of(self), apis: new Map(signed.filter(([, api]) => isUnique(api))) }
}
