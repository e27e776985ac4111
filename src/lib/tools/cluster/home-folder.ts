/** Lets a program use the keys and clusters that the commands keep in their home folder. */
import { homedir } from 'node:os'
import { join, resolve } from 'node:path'
import { MusigError } from '../../base/errors.js'
import { type LockedKey, type Passphrase, readFilePassphrase } from '../../base/passphrase.js'
import { findGeneratedPassphrase } from '../../node/keys/generated-passphrases.js'
import { readPrivateBytes } from '../../system/private-files.js'
import { clientKeyInFile, namedClientKey } from './client-key.js'
import { ClusterFolder } from './cluster-folder.js'

/** The Ed25519 key of a client. Give `secretKey` to the functions that sign transactions. */
export interface ClientKey {
  publicKey: Uint8Array
  secretKey: Uint8Array
}

/** Options of `openClientKey`. */
export interface ClientKeyOptions {
  /**
   * The passphrase of an encrypted key. By default it is read from `MUSIG_PASSPHRASE_FILE`, or is the
   * one that `musig keys gen` generated.
   */
  passphrase?: string | undefined
  /** The home folder. By default it is that of the commands, which `MUSIG_HOME` changes. */
  home?: string | undefined
}

/**
 * Opens a key from `musig keys gen --kind client`, given its name, or the path of its file if the
 * text has a slash or ends in `.json`. Throws `NOT_FOUND` if there is no such key, and `BAD_INPUT`
 * if it is a signer's key, other users can read it, or the passphrase is missing or wrong.
 *
 * @example
 * const { secretKey } = await openClientKey('admin', { passphrase })
 */
export async function openClientKey(nameOrPath: string, options: ClientKeyOptions = {}): Promise<ClientKey> {
  const getPassphrase = async (key: LockedKey) => options.passphrase ?? storedPassphrase(key, homeOf(options))
  const { publicKey, secretKey } = /[/\\]|\.json$/.test(nameOrPath)
    ? await clientKeyInFile(nameOrPath, getPassphrase)
    : await namedClientKey(homeOf(options), nameOrPath, getPassphrase)
  return { publicKey, secretKey }
}

/**
 * Returns the `clusterFile` of a cluster that `musig cluster up` has started, or that `musig cluster
 * connect` has registered. Throws `BAD_INPUT` if the name is invalid.
 *
 * @example
 * const client = new Client({ clusterFile: clusterFileOf('counters') })
 */
export function clusterFileOf(cluster: string, options: { home?: string | undefined } = {}): string {
  return new ClusterFolder(homeOf(options), cluster).file
}

/** Finds the folder as oclif does for the commands. */
function homeOf({ home }: Pick<ClientKeyOptions, 'home'>): string {
  const { MUSIG_HOME, MUSIG_DATA_DIR, XDG_DATA_HOME, LOCALAPPDATA } = process.env
  const data = XDG_DATA_HOME || (process.platform === 'win32' && LOCALAPPDATA) || join(homedir(), '.local/share')
  const path = home || MUSIG_HOME || MUSIG_DATA_DIR || join(data, 'musig')
  return resolve(path.replace(/^~(?=\/|$)/, homedir))
}

async function storedPassphrase(key: LockedKey, home: string): Promise<Passphrase> {
  const file = process.env['MUSIG_PASSPHRASE_FILE'] || (await findGeneratedPassphrase(home, key.path))
  if (!file)
    throw new MusigError(
      'BAD_INPUT',
      `the key ${key.name} is encrypted; give the option “passphrase”, or set MUSIG_PASSPHRASE_FILE`,
    )
  return readFilePassphrase(await readPrivateBytes(file), file, key, (message) => process.emitWarning(message))
}
