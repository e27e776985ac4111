/**
 * Reads the folder of a Compose or Kubernetes deployment for `--update`, and replaces its files.
 */

import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { readdir, rename, rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { type Document, parseAllDocuments } from 'yaml'
import type { Bls } from '../../../base/bls/backend.js'
import type { Id } from '../../../base/bytes.js'
import { MusigError } from '../../../base/errors.js'
import { firstLine } from '../../../base/text-decoding.js'
import { readAddressBook, readJsonFile } from '../../../node/process/config-files.js'
import { loadManifest, type Manifest } from '../../../protocol/model/manifest.js'
import { linkUrl } from '../../../system/address-validation.js'
import { makePrivateFolder, readPrivateFile } from '../../../system/private-files.js'
import { GITIGNORE, makeSecretFolder } from '../../../system/secret-folder.js'

export interface ExistingDeployment {
  folder: string
  /** By public key, the number of the container that runs a signer, or that ran it. */
  numbers: ReadonlyMap<Id, number>
  /** The signers that the deployment runs, with the names of their containers. */
  running: readonly { publicKey: Id; name: string }[]
  /** Whether any signer runs outside the deployment. */
  hasRemoteSigners: boolean
  /** Returns the public key of the signer in the container that an address names, if it names one. */
  signerAt: (url: URL) => Id | undefined
}

/** The file with the addresses that the operators announced, from which an update starts. */
export const ANNOUNCED_ADDRESSES = 'announced-addresses.json'

/** A file that only the folders of one target have. */
const MARKS = { compose: 'compose.yaml', kubernetes: 'pods.sh' }
/** The files that belong to the operator once they exist. */
const KEPT = [join('config', 'access.json'), 'alerts.yml', GITIGNORE]

/** Throws `BAD_INPUT` unless the folder is a deployment of this cluster for this target. */
export async function readExistingDeployment(
  folder: string,
  {
    target,
    name,
    manifest,
    bls,
  }: { target: keyof typeof MARKS | 'systemd'; name: string; manifest: Manifest; bls: Bls },
): Promise<ExistingDeployment> {
  if (target === 'systemd')
    throw new MusigError(
      'BAD_INPUT',
      '--update applies only to compose and kubernetes; for systemd, write a new folder, whose install.sh keeps the installed files',
    )
  if (!existsSync(join(folder, MARKS[target])))
    throw new MusigError(
      'BAD_INPUT',
      `${folder} cannot be updated, because it has no ${MARKS[target]}; give the folder that “musig deploy ${target}” wrote, or write a new one without --update`,
    )
  const file = join(folder, 'config', 'manifest.json')
  if (loadManifest(await readJsonFile(file), bls, file).clusterId !== manifest.clusterId)
    throw new MusigError('BAD_INPUT', `${folder} belongs to another cluster; its genesis manifest is ${file}`)
  const ownHost = new RegExp(`^${name}-(\\d+)${target === 'kubernetes' ? `\\.${name}(\\.[a-z0-9-]+\\.svc)?` : ''}$`)
  const numbers = new Map<Id, number>()
  const addressFile = join(folder, 'config', 'addresses.json')
  const addresses = await readAddressBook(addressFile, manifest)
  for (const [publicKey, url] of addresses) {
    const number = ownHost.exec(linkUrl(url, `an address in ${addressFile}`).hostname)?.[1]
    if (number !== undefined) numbers.set(publicKey, Number(number))
  }
  // Of several signers with the same container, the last one has replaced the others.
  const holders = new Map([...numbers].map(([publicKey, number]) => [`${name}-${number}`, publicKey]))
  const running = [...holders]
    .map(([holder, publicKey]) => ({ publicKey, name: holder }))
    .filter((signer) => existsSync(join(folder, 'keys', `${signer.name}.json`)))
  const signerAt = ({ hostname }: URL) => holders.get(`${name}-${ownHost.exec(hostname)?.[1]}`)
  return { folder, numbers, running, hasRemoteSigners: addresses.size > numbers.size, signerAt }
}

/** Reads a YAML file that the operator may have edited. Throws `NOT_FOUND` or `BAD_INPUT`. */
export async function readDocuments(file: string): Promise<[Document, ...Document[]]> {
  const [first, ...others] = parseAllDocuments(await readPrivateFile(file, { loose: true }), { version: '1.1' })
  if (!first) throw missingPart(file, 'content')
  const [error] = [first, ...others].flatMap(({ errors }) => errors)
  if (error) throw new MusigError('BAD_INPUT', `${file} is not valid YAML: ${firstLine(error.message)} correct it`)
  return [first, ...others]
}

/** The error for an edited file that lacks something which an update must change. */
export function missingPart(file: string, part: string): MusigError {
  return new MusigError('BAD_INPUT', `${file} has no ${part}, which --update needs; restore it`)
}

/**
 * Lets `write` fill a draft, which then becomes `folder` atomically. With `leavers`, the folder
 * exists and is updated file by file.
 */
export async function writeThroughDraft(
  folder: string,
  leavers: ExistingDeployment['running'] | undefined,
  write: (draft: string) => Promise<void>,
): Promise<void> {
  const draft = join(leavers ? folder : dirname(folder), `.${randomBytes(6).toString('hex')}.new`)
  await makeSecretFolder(draft)
  try {
    await write(draft)
    await (leavers ? applyDraft(draft, folder, leavers) : rename(draft, folder))
  } finally {
    await rm(draft, { recursive: true, force: true })
  }
}

/**
 * Moves the files of a draft into the deployment, each one atomically. The keys of the signers that
 * leave go to `removed-keys`, because the folder may hold their only copy.
 */
async function applyDraft(draft: string, folder: string, leavers: ExistingDeployment['running']): Promise<void> {
  for (const { publicKey, name } of leavers) {
    await makePrivateFolder(join(folder, 'removed-keys'))
    await rename(join(folder, 'keys', `${name}.json`), join(folder, 'removed-keys', `${publicKey.slice(0, 12)}.json`))
    await rm(join(folder, 'keys', `${name}.credential`), { force: true })
  }
  const move = async (parent: string): Promise<void> => {
    // After a loss, the operator creates a signer's folder again, with any mode. `data` protects it.
    if (dirname(parent) === 'data' && existsSync(join(folder, parent))) return
    // A new folder moves as a whole, so that it keeps the owner that the draft has given it.
    if (!existsSync(join(folder, parent))) return rename(join(draft, parent), join(folder, parent))
    await makePrivateFolder(join(folder, parent))
    // The addresses in config/ move before keys/. If the command is repeated after a crash, it
    // would otherwise take the new key in a container's file for the key that leaves.
    const entries = await readdir(join(draft, parent), { withFileTypes: true })
    for (const entry of entries.sort((a, b) => (a.name < b.name ? -1 : 1))) {
      const path = join(parent, entry.name)
      if (entry.isDirectory()) await move(path)
      else if (!(KEPT.includes(path) && existsSync(join(folder, path))))
        await rename(join(draft, path), join(folder, path))
    }
  }
  await move('')
}
