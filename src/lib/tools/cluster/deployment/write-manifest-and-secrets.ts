/**
 * Writes the files that every deployment target needs: the manifest, the signers' addresses, and
 * the secrets of the deployed signers. `write-deployment.ts` adds the files of each target.
 */

import { existsSync } from 'node:fs'
import { readFile, writeFile } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import type { Crypto } from '../../../base/bls/backend.js'
import { equalBytes, toHex } from '../../../base/bytes.js'
import { invariant, MusigError } from '../../../base/errors.js'
import { readFilePassphrase } from '../../../base/passphrase.js'
import { readToken } from '../../../client/platform/cluster-file.js'
import { newToken } from '../../../node/api/access/token-digests.js'
import { writeAccess } from '../../../node/api/access/token-file.js'
import { GENESIS_FILE } from '../../../node/execution/genesis-state.js'
import { installMachineFile, listMachineFiles } from '../../../node/execution/machine-files.js'
import type { Keyring, StoredKey } from '../../../node/keys/keyring.js'
import { keyFileText } from '../../../node/keys/keystore.js'
import { type Announcements, readAnnouncements, writeAnnouncements } from '../../../node/members/member-files.js'
import { isSameAddress, socketOf } from '../../../node/process/validate-advertised-addresses.js'
import { credentialFor } from '../../../protocol/contract/credentials.js'
import type { KnownToken } from '../../../protocol/members/entries.js'
import { manifestToJson } from '../../../protocol/model/manifest.js'
import { giveToOwnerOfFolder } from '../../../system/file-owner.js'
import { copyPrivateFile, makePrivateFolder, writePrivateFile } from '../../../system/private-files.js'
import { writeJson } from '../cluster-folder.js'
import { signerKeysIn, withoutPredecessors } from '../members/successor-key.js'
import type { ClusterInputs, SignerAddress } from './cluster-inputs.js'
import { ANNOUNCED_ADDRESSES, type ExistingDeployment } from './existing-deployment.js'
import { type OwnTokenContext, writeOwnTokens } from './write-own-tokens.js'

/** A signer that is part of this deployment. */
export interface DeployedSigner {
  /**
   * The signer's index in `allSigners`. A signer that joined later comes after those of the
   * manifest.
   */
  index: number
  key: StoredKey
  /** The signer's name on the deployment target, such as `bank-0`. */
  name: string
}

/** `tokens` are the operator's tokens that the signer must announce. */
type OpenedSigner = DeployedSigner & { linkKey: Uint8Array; tokens: KnownToken[] }

/** For each signer of the address list, the number of the container that runs it or ran it. */
export type ContainerNumbers = readonly (number | undefined)[]

/** The passphrase of encrypted keys, and the file that it was read from. */
export interface PassphraseFile {
  file: string
  bytes: Uint8Array
}

export interface DeploymentContext extends ClusterInputs, OwnTokenContext {
  /** The address of the API of the only deployed signer, instead of the default. */
  api?: string | undefined
  /** The path of the verified genesis state, if the deployment has one. */
  genesisFile: string | undefined
  /** The cluster's name on the deployment target. */
  name: string
  deployed: readonly DeployedSigner[]
  numbers: ContainerNumbers
  /** The deployment that is being updated. */
  existing: ExistingDeployment | undefined
  ring: Keyring
  crypto: Crypto
  /** Returns the passphrase of an encrypted key. */
  passphrase: (key: StoredKey) => Promise<PassphraseFile>
  /** The container image. */
  image: string
  /** The Kubernetes namespace; undefined if it is chosen when the folder is applied. */
  namespace: string | undefined
  /** Whether Kubernetes may put several signers on one host. */
  sharesHosts?: boolean | undefined
  /** The key names of the deployed signers that keep their whole history. */
  archive?: readonly string[] | undefined
  /** Whether each deployed signer gets a history sink. */
  keepsHistory?: boolean | undefined
  /** The path of the certificate for browsers. */
  webCertificate?: string | undefined
  /** The folder of the templates. */
  templates: string
  /** The folder that is being written. */
  draft: string
}

/** The API port of the first signer on a host. Further signers on that host use the next ports. */
export const API_PORT = 7443
/** The port on which a signer in a container accepts links. */
export const LINKS_PORT = 7000
export const WEB_CERTIFICATE = 'web.pem'
/** The certificate of containers has its own folder, so that they see a file that was replaced. */
export const CONTAINER_CERTIFICATE = `certificate/${WEB_CERTIFICATE}`

/**
 * Returns the cluster's signer keys that are in the keyring, except for signers whose address a
 * later signer has taken over, or whose successor is among them. With `only`, it looks for that key. Throws `NOT_FOUND` if there are none.
 */
export async function findLocalKeys(
  name: string,
  allSigners: readonly SignerAddress[],
  ring: Keyring,
  only?: Uint8Array,
): Promise<Omit<DeployedSigner, 'name'>[]> {
  const known = (await signerKeysIn(ring)).filter(
    (key) =>
      equalBytes(key.publicKey, only ?? key.publicKey) &&
      allSigners.some(({ publicKey }) => equalBytes(publicKey, key.publicKey)),
  )
  const keys = withoutPredecessors(known)
  const here = allSigners.flatMap(({ publicKey, url }, index) => {
    const key = keys.find((one) => equalBytes(one.publicKey, publicKey))
    const successor = allSigners.slice(index + 1).find((later) => isSameAddress(later.url, url))
    return key ? [{ index, key, successor }] : []
  })
  const found = here.flatMap(({ index, key, successor }) => (successor ? [] : [{ index, key }]))
  if (found.length > 0) return found
  const [replaced] = here
  if (replaced?.successor)
    throw new MusigError(
      'BAD_INPUT',
      `${replaced.key.name} counts as replaced, because a later entry gives its address ${replaced.successor.url.origin} to the key ${toHex(replaced.successor.publicKey).slice(0, 12)}; if ${replaced.key.name} is still a signer, correct or remove that entry`,
    )
  throw new MusigError(
    'NOT_FOUND',
    `${ring.folder} has no key of a signer of “${name}”; give the folder that has one with --keys, or for a signer that has joined since, its address with --address`,
  )
}

/** Returns the API address for each link address, on a port that no link on that host uses. */
export function apiUrls(addresses: readonly URL[]): string[] {
  const sockets = addresses.map(socketOf)
  return addresses.map((address) => {
    const { host, port } = socketOf(address)
    // A signer with the same link address as an earlier signer replaces it, and gets its API port.
    const linkPorts = [...new Set(sockets.filter((other) => other.host === host).map((other) => other.port))]
    const candidates = Array.from({ length: 2 * linkPorts.length }, (_, i) => API_PORT + i)
    const free = candidates.filter((candidate) => !linkPorts.includes(candidate))
    return `https://${address.hostname}:${free[linkPorts.indexOf(port)]}`
  })
}

/** Writes a list of addresses of all signers. */
export async function writeAddressList(
  file: string,
  allSigners: readonly SignerAddress[],
  urls: readonly string[],
): Promise<void> {
  await writeJson(
    file,
    allSigners.map(({ publicKey }, index) => ({ index, url: urls[index], publicKey: toHex(publicKey) })),
  )
}

/**
 * Copies the state machine files into a configuration folder, and returns the flags for a signer
 * that sees this folder as `installed`.
 */
export async function writeMachineFiles(
  folder: string,
  { machineFiles }: Pick<DeploymentContext, 'machineFiles'>,
  installed: string,
): Promise<string[]> {
  for (const file of machineFiles) await installMachineFile(folder, file)
  return listMachineFiles(folder).map(({ path }) => `--machine-file=${installed}/machines/${basename(path)}`)
}

/** Writes the manifest, its genesis state, the addresses, and the access file. */
export async function writeConfig(
  folder: string,
  {
    manifest,
    genesisFile,
    allSigners,
    access,
  }: Pick<DeploymentContext, 'manifest' | 'genesisFile' | 'allSigners' | 'access'>,
  addresses: readonly URL[],
): Promise<void> {
  await makePrivateFolder(folder)
  await writeJson(join(folder, 'manifest.json'), manifestToJson(manifest))
  if (genesisFile !== undefined) await copyPrivateFile(genesisFile, join(folder, GENESIS_FILE))
  const urls = addresses.map(({ origin }) => origin)
  await writeAddressList(join(folder, 'addresses.json'), allSigners, urls)
  await writeAccess(join(folder, 'access.json'), access)
}

/**
 * Writes the operator's token, which is new unless the updated deployment has one. If any of the
 * signers' keys is encrypted, also writes the passphrase. Opens the keys, to check the passphrase
 * and because the manifest lacks the link keys of added signers. Throws `BAD_INPUT` for a wrong
 * passphrase.
 */
export async function writeSecrets(
  folder: string,
  work: DeploymentContext,
  deployed: readonly DeployedSigner[],
): Promise<{ token: string; hasPassphrase: boolean; opened: OpenedSigner[] }> {
  const { ring, crypto, passphrase, existing } = work
  const kept = existing && join(existing.folder, 'secrets', 'token')
  const token = kept !== undefined && existsSync(kept) ? readToken(kept) : newToken().token
  await makePrivateFolder(folder)
  await writePrivateFile(join(folder, 'token'), `${token}\n`)
  let given: PassphraseFile | undefined
  const opened = []
  for (const signer of deployed) {
    const key = await ring.open(signer.key, crypto, async (request) => {
      given ??= await passphrase(signer.key)
      return readFilePassphrase(given.bytes, given.file, request, () => undefined)
    })
    invariant(key.kind === 'signer', 'a deployed key is the key of a signer')
    opened.push({ ...signer, linkKey: key.linkKey, tokens: await writeOwnTokens(work, key, signer.key.name) })
  }
  if (given) {
    await writeFile(join(folder, 'passphrase'), given.bytes, { mode: 0o600, flag: 'wx' })
    giveToOwnerOfFolder(join(folder, 'passphrase'))
  }
  return { token, hasPassphrase: given !== undefined, opened }
}

/**
 * Writes the files that are mounted into the containers. `addresses` has the signers' link
 * addresses as seen from a container, and `outside` those that its signer announces. Returns the file names of the secrets that all may read.
 */
export async function writeContainerFiles(
  work: DeploymentContext,
  addresses: readonly URL[],
  apis: readonly string[],
  outside: { links: readonly URL[]; apis: readonly string[] } = { links: addresses, apis },
): Promise<string[]> {
  const { allSigners, deployed, draft, crypto } = work
  await writeConfig(join(draft, 'config'), work, addresses)
  await writeAddressList(join(draft, 'api.json'), allSigners, apis)
  const announced = allSigners.map(({ url }) => url.origin)
  await writeAddressList(join(draft, ANNOUNCED_ADDRESSES), allSigners, announced)
  await writeContainerCertificate(work)
  await makePrivateFolder(join(draft, 'keys'))
  const { token, hasPassphrase, opened } = await writeSecrets(join(draft, 'secrets'), work, deployed)
  for (const { name, key, linkKey } of opened) {
    await writePrivateFile(join(draft, 'keys', `${name}.json`), keyFileText(key.file))
    // A container that could read the token itself would have the role `operate` at the others.
    // A plain token has no credentials.
    const credential = credentialFor(token, linkKey, crypto.ed25519) ?? token
    await writePrivateFile(join(draft, 'keys', `${name}.credential`), `${credential}\n`)
  }
  const earlier = work.existing ? await readAnnouncements(join(work.existing.folder, 'config', 'addresses.json')) : []
  const announcements: Announcements = opened.map(({ key: { publicKey }, index, tokens }) => {
    const [link, api = null] = [outside.links[index], outside.apis[index]]
    return {
      publicKey,
      tokens: earlier.find((one) => equalBytes(one.publicKey, publicKey))?.tokens ?? tokens,
      ...(link?.protocol === 'wss:' && { addresses: { link: link.origin, api: api && new URL(api).origin } }),
    }
  })
  await writeAnnouncements(join(draft, 'config'), announcements)
  return hasPassphrase ? ['passphrase'] : []
}

/** Copies the certificate for browsers, if there is one, to where containers get it from. */
export async function writeContainerCertificate({
  webCertificate,
  draft,
}: Pick<DeploymentContext, 'webCertificate' | 'draft'>): Promise<void> {
  if (webCertificate === undefined) return
  await makePrivateFolder(dirname(join(draft, CONTAINER_CERTIFICATE)))
  await copyPrivateFile(webCertificate, join(draft, CONTAINER_CERTIFICATE))
}

/** Writes a template, transformed by `filled`, to a file of the same name in the deployment. */
export async function writeTemplate(
  { templates, draft }: Pick<DeploymentContext, 'templates' | 'draft'>,
  template: string,
  filled: (text: string) => string = (text) => text,
): Promise<void> {
  const text = filled(await readFile(join(templates, template), 'utf8'))
  await writePrivateFile(join(draft, basename(template)), text)
}
