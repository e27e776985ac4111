/**
 * The folder of a cluster, <home>/clusters/NAME: the paths of its files, and the format of
 * cluster.json, which lists the signers and peers with their addresses. `local/create-cluster.ts`
 * writes the folder of a new cluster.
 *
 *   cluster.json  manifest.json  token  addresses.json  faults.json  machine/FILE
 *   machines/DIGEST  signers/I/{key.json, store/}  peers/I/  processes/NAME.json  logs/NAME.log
 */

import { existsSync, readdirSync, realpathSync } from 'node:fs'
import { dirname, join } from 'node:path'
import {
  bytes,
  type Decoded,
  fromJson,
  id,
  list,
  nullable,
  object,
  objectWith,
  text,
  toJson,
  uint,
} from '../../base/codec.js'
import { MusigError, reasonOf } from '../../base/errors.js'
import { homeFlagSuffix } from '../../base/home-flag-for-suggested-commands.js'
import { excerpt } from '../../base/normalize-user-input.js'
import { codecsOf, having, lacking, settingsOf } from '../../base/settings.js'
import { readJsonText, readText } from '../../base/text-decoding.js'
import type { NodeRef } from '../../client/client.js'
import { deriveManifest } from '../../inspect/verification/derive-manifest.js'
import { listMachineFiles } from '../../node/execution/machine-files.js'
import { passphrasePath } from '../../node/keys/generated-passphrases.js'
import { attackFields } from '../../node/process/common-signer-and-cluster-settings.js'
import { SHARED_SETTINGS } from '../../node/replica/signer-settings.js'
import { sinksCodec } from '../../node/replica/sinks/sink-flag-parser.js'
import { type Manifest, readManifest } from '../../protocol/model/manifest.js'
import { LIMITS } from '../../protocol/model/protocol-limits.js'
import { makePrivateFolder, systemCode, writePrivateFile } from '../../system/private-files.js'
import { readLimitedSync } from '../../system/size-limited-read.js'

const NAME = /^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/
const CLUSTER_FILE = 'cluster.json'
const PATH_CHARACTERS = 200
const MAX_EPOCHS = 1_000_000

const recordFields = {
  /** The clusterId. */
  id,
  name: text(64, 1),
  /** The number of signers in the first epoch. */
  n: uint(LIMITS.signers),
  /** The manifest of the first epoch. All paths are relative to the cluster's folder. */
  manifest: text(PATH_CHARACTERS, 1),
  /** The manifests of later epochs. */
  epochs: list(object({ epoch: uint(), manifest: text(PATH_CHARACTERS, 1) }), MAX_EPOCHS),
  tokenFile: text(PATH_CHARACTERS, 1),
  addresses: text(PATH_CHARACTERS, 1),
  /** The number of signers in each process. */
  pack: uint(LIMITS.signers),
  /**
   * Signers that were moved out of a shared process, for example to kill or pause them alone. They
   * keep their own process until the whole cluster is stopped.
   */
  apart: list(uint(LIMITS.signers), LIMITS.signers),
  ...codecsOf(having(SHARED_SETTINGS, 'default')),
  /** The signers that keep their whole history, whatever the others prune. */
  archive: list(uint(LIMITS.signers), LIMITS.signers),
  signers: list(
    object({
      index: uint(LIMITS.signers),
      name: text(64, 1),
      publicKey: bytes(48),
      url: text(PATH_CHARACTERS, 1),
      key: text(PATH_CHARACTERS, 1),
      store: text(PATH_CHARACTERS, 1),
      log: text(PATH_CHARACTERS, 1),
      /** The id of the last process started for this signer; null while the signer is down. */
      pid: nullable(uint()),
      /** The epochs in which this signer was admitted and evicted. */
      joinedIn: nullable(uint()),
      evictedIn: nullable(uint()),
    }),
    LIMITS.signers,
  ),
  peers: list(
    object({
      index: uint(LIMITS.peers),
      name: text(64, 1),
      url: text(PATH_CHARACTERS, 1),
      store: text(PATH_CHARACTERS, 1),
      log: text(PATH_CHARACTERS, 1),
      /** The number of signers that must report the same log before the peer executes it. */
      confirm: uint(LIMITS.signers),
      /** The sinks to which the peer delivers executed transactions. */
      sinks: sinksCodec,
      pid: nullable(uint()),
    }),
    LIMITS.peers,
  ),
  /** The Byzantine signers, with their attack strategy and the seed of its random choices. */
  liars: list(object({ signers: list(uint(LIMITS.signers), LIMITS.signers), ...attackFields }), LIMITS.signers),
  createdAt: text(40, 1),
}
/** The settings without a default, which a record has only if they are set. */
const optionalFields = codecsOf(lacking(SHARED_SETTINGS, 'default'))
const recordCodec = (source: unknown) => objectWith(recordFields, optionalFields, source)

/** The content of cluster.json. */
export type ClusterRecord = Decoded<ReturnType<typeof recordCodec>>
/** One signer in cluster.json. */
export type SignerRecord = ClusterRecord['signers'][number]
/** One peer in cluster.json. */
export type PeerRecord = ClusterRecord['peers'][number]

/** Returns the record of a signer or peer. Throws `BAD_INPUT` if the node does not exist. */
export function nodeRecord(record: ClusterRecord, node: number): SignerRecord
export function nodeRecord(record: ClusterRecord, node: { peer: number }): PeerRecord
export function nodeRecord(record: ClusterRecord, node: NodeRef): SignerRecord | PeerRecord
export function nodeRecord({ signers, peers }: ClusterRecord, node: NodeRef): SignerRecord | PeerRecord {
  const all: readonly (SignerRecord | PeerRecord)[] = typeof node === 'number' ? signers : peers
  const found = all[typeof node === 'number' ? node : node.peer]
  if (found) return found
  const others = all.length === 0 ? 'there are none' : `they are numbered 0 to ${all.length - 1}`
  throw new MusigError('BAD_INPUT', `there is no ${nodeName(node)}; ${others}`)
}

/** Finds a signer by its number or its name. Throws `BAD_INPUT`. */
export function findSigner(record: ClusterRecord, named: number | string): SignerRecord {
  if (typeof named === 'number') return nodeRecord(record, named)
  const [signer, other] = record.signers.filter(({ name }) => name === named)
  if (!signer)
    throw new MusigError(
      'BAD_INPUT',
      `“${excerpt(named)}” is not a valid signer; write its number, as in 3, or its name`,
    )
  // A replacement may have taken over the name of the signer that some evidence accuses.
  if (other)
    throw new MusigError(
      'BAD_INPUT',
      `signers ${signer.index} and ${other.index} are both called “${named}”; write the number`,
    )
  return signer
}

/** The signers of the current epoch. */
export function activeSigners({ signers }: ClusterRecord): SignerRecord[] {
  return signers.filter(({ evictedIn }) => evictedIn === null)
}

/** Returns a node's name for messages: `signer 3`, `peer 0`. */
export function nodeName(node: NodeRef): string {
  return typeof node === 'number' ? `signer ${node}` : `peer ${node.peer}`
}

/** Returns a node's name for command lines and logs: 3, `peer:0`. */
export function nodeArgument(node: NodeRef): number | string {
  return typeof node === 'number' ? node : `peer:${node.peer}`
}

/** The flags that make a suggested command act on this cluster; empty for the default one. */
export function clusterFlagSuffix(name: string): string {
  return `${name === 'default' ? '' : ` --cluster ${name}`}${homeFlagSuffix()}`
}

/** The paths of a cluster's files, whether or not the cluster exists. */
export class ClusterFolder {
  readonly name: string
  /**
   * The folder's absolute path without symbolic links, because the cluster's processes are
   * identified by this path.
   */
  readonly path: string

  /** Throws `BAD_INPUT` if the name is not usable as a folder name. */
  constructor(home: string, name: string) {
    if (!NAME.test(name) || name.endsWith('.lock'))
      throw new MusigError(
        'BAD_INPUT',
        `“${name}” is not a valid cluster name; use up to 64 letters, digits, “.”, “_” or “-”, starting with a letter or digit`,
      )
    this.name = name
    this.path = join(clustersFolder(home), name)
  }

  get file(): string {
    return join(this.path, CLUSTER_FILE)
  }

  /**
   * The lock file that a command holds while it modifies the cluster. It is next to the folder, so
   * that it survives the folder's removal.
   */
  get lockFile(): string {
    return `${this.path}.lock`
  }

  /**
   * The folder with one configuration file per process. The file's path identifies a process as
   * part of this cluster.
   */
  get processesFolder(): string {
    return join(this.path, 'processes')
  }

  /**
   * The passphrase of the signers' keys, if some are encrypted. It is outside the folder, so that a
   * copy of the folder does not reveal them.
   */
  get passphraseFile(): string {
    return passphrasePath(dirname(dirname(this.path)), `cluster-${this.name}`)
  }

  /** The file that lists the injected network faults, if there are any. */
  get faultsFile(): string {
    return join(this.path, 'faults.json')
  }

  /** The folder with the copy of a user-defined state machine. */
  get machineFolder(): string {
    return join(this.path, 'machine')
  }

  /** Returns the file of the genesis manifest's state machine, or undefined for a built-in one. */
  machineFile(): string | undefined {
    const [name] = existsSync(this.machineFolder) ? readdirSync(this.machineFolder) : []
    return name === undefined ? undefined : join(this.machineFolder, name)
  }

  /** Returns the files of the cluster's upgrades and repairs, which it keeps like a store. */
  laterMachineFiles(): string[] {
    return listMachineFiles(this.path).map(({ path }) => path)
  }

  /** The absolute path for a path in cluster.json. */
  resolve(path: string): string {
    return join(this.path, path)
  }

  /** Whether the folder exists, even without a cluster.json. */
  exists(): boolean {
    return existsSync(this.path)
  }

  /**
   * Returns the temporary folders that interrupted commands left behind while creating or removing
   * this cluster.
   */
  leftoverFolders(): string[] {
    const [parent, prefix] = [dirname(this.path), `.${this.name}.`]
    const names = existsSync(parent) ? readdirSync(parent) : []
    return names
      .filter((name) => name.startsWith(prefix) && /^[0-9a-f]{12}\.new$/.test(name.slice(prefix.length)))
      .map((name) => join(parent, name))
  }

  hasRecord(): boolean {
    return existsSync(this.file)
  }

  /**
   * Reads cluster.json. Throws `NOT_FOUND` if there is no such cluster, and `BAD_INPUT` or
   * `BAD_ENCODING` if the file is damaged.
   */
  read(): ClusterRecord {
    const json = readJson(this.file, () => this.#notFoundError())
    if (typeof json !== 'object' || json === null)
      throw new MusigError('BAD_INPUT', `${this.file} is damaged: not an object`)
    const { schema, ...rest } = json as Record<string, unknown>
    if (schema !== 1)
      throw new MusigError(
        'BAD_INPUT',
        `${this.file} has an unsupported schema version; this release reads only version 1`,
      )
    // Fields that are missing from an older cluster.json get defaults that match how that cluster
    // ran.
    const signers = Array.isArray(rest.signers)
      ? rest.signers.map((signer: object) => ({ joinedIn: null, evictedIn: null, ...signer }))
      : rest.signers
    return fromJson(
      recordCodec(rest),
      {
        apart: [],
        archive: [],
        liars: [],
        ...settingsOf(SHARED_SETTINGS, {}),
        epochs: [],
        ...rest,
        signers,
      },
      this.file,
    )
  }

  async write(record: ClusterRecord): Promise<void> {
    await writeJson(this.file, { schema: 1, ...(toJson(recordCodec(record), record) as object) })
  }

  /** Returns the path of the latest saved manifest, or of the latest one up to `epoch`. */
  manifestFile({ manifest, epochs }: ClusterRecord, epoch = Number.POSITIVE_INFINITY): string {
    return this.resolve(epochs.findLast((known) => known.epoch <= epoch)?.manifest ?? manifest)
  }

  /**
   * Reads the manifest of an epoch, or the latest manifest if `epoch` is missing or unknown. The
   * manifests of automatic epochs are derived. Proofs of possession are not verified here, because
   * the signers verify them. Throws `NOT_FOUND`, `BAD_INPUT` or `BAD_ENCODING`.
   */
  manifest(record: ClusterRecord, epoch?: number): Manifest {
    const path = this.manifestFile(record, epoch)
    const saved = readManifest(
      readJson(path, () => new MusigError('NOT_FOUND', `${path} is missing: the cluster “${this.name}” is damaged`)),
    )
    return epoch === undefined || epoch <= saved.epoch
      ? saved
      : (deriveManifest([saved], epoch) ?? this.manifest(record))
  }

  #notFoundError(): MusigError {
    const others = clusterNames(dirname(this.path))
    const known = others.length > 0 ? `; there are: ${others.join(', ')}` : ''
    return new MusigError(
      'NOT_FOUND',
      `there is no cluster “${this.name}”${known}; start one with: musig cluster up${clusterFlagSuffix(this.name)}`,
    )
  }
}

/** The clusters in a state folder, by name. */
export function clustersOf(home: string): ClusterFolder[] {
  return clusterNames(clustersFolder(home)).map((name) => new ClusterFolder(home, name))
}

/** Creates the parent folder of all clusters. Throws `BAD_INPUT` if other users can read it. */
export async function makeClustersFolder(home: string): Promise<void> {
  await makePrivateFolder(clustersFolder(home))
}

/** Writes a JSON document atomically, with mode 0600. */
export async function writeJson(path: string, document: object): Promise<void> {
  await writePrivateFile(path, `${JSON.stringify(document, null, 2)}\n`, { replace: true })
}

function clustersFolder(home: string): string {
  return join(existsSync(home) ? realpathSync(home) : home, 'clusters')
}

function clusterNames(folder: string): string[] {
  try {
    const names = readdirSync(folder).filter((name) => NAME.test(name) && existsSync(join(folder, name, CLUSTER_FILE)))
    return names.sort()
  } catch (error) {
    if (systemCode(error) === 'ENOENT') return []
    throw new MusigError('BAD_INPUT', `cannot read ${folder}: ${reasonOf(error)}`, {
      cause: error,
    })
  }
}

/**
 * Reads a JSON document. If the file is missing, throws the error that `missing` returns, or
 * returns undefined if it returns none. Throws `BAD_INPUT` if the file cannot be read.
 */
export function readJson(path: string, missing: () => MusigError | undefined): unknown {
  let content: Uint8Array
  try {
    content = readLimitedSync(path)
  } catch (error) {
    if (systemCode(error) === 'ENOENT') {
      const reason = missing()
      if (reason) throw reason
      return undefined
    }
    throw new MusigError('BAD_INPUT', `cannot read ${path}: ${reasonOf(error)}`, { cause: error })
  }
  return readJsonText(readText(content, path), path)
}

/** The port of an address; 0 if there is none. */
export function portOf(url: string): number {
  return URL.canParse(url) ? Number(new URL(url).port) : 0
}
