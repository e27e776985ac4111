/**
 * Defines the configuration of a peer process, and loads the files that it names: the manifest, the
 * addresses and the peer's key.
 */

import { toHex } from '../../base/bytes.js'
import { bool, type Decoded, fromJson, list, nullable, objectWith, text, uint } from '../../base/codec.js'
import { MusigError } from '../../base/errors.js'
import { machineWorkersCodec } from '../../protocol/machines/worker-counts.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import { LIMITS } from '../../protocol/model/protocol-limits.js'
import { apiUrl } from '../../system/address-validation.js'
import type { LoadedCrypto } from '../../system/crypto/load-crypto.js'
import { makeSecretFolder } from '../../system/secret-folder.js'
import { genesisFileOf } from '../execution/genesis-state.js'
import { installStartupFiles } from '../execution/machine-files.js'
import { loadOrCreatePeerKey, type PeerKey, readPeerKey } from '../keys/peer-key.js'
import {
  type AddressBook,
  followAddressBook,
  readAddressBook,
  readAddresses,
  readJsonFile,
} from '../process/config-files.js'
import { ManifestCache } from '../process/manifest-cache.js'
import { readSinks, type SinkSpec, sinksCodec } from '../replica/sinks/sink-flag-parser.js'
import { defaultConfirm } from './default-confirm.js'
import { loadPeerToken, loadRemoteApi, type RemoteApi, type RemoteApiConfig } from './remote-api.js'

const PATH_CHARACTERS = 4096
const path = text(PATH_CHARACTERS, 1)

const fields = {
  manifest: path,
  /** The file with the signers' advertised addresses, in the same format as for signers. */
  addresses: path,
  /** The folder for the peer's records and key. It is created if it does not exist. */
  store: path,
  /** The address of the peer's API: `http://` on loopback, or `https://` for other hosts. */
  api: text(200, 1),
  /** The state machine's file, if the manifest identifies the state machine by its digest. */
  machineFile: nullable(path),
  /** Further state machine files, for upgrades and repairs. All are installed in the store. */
  machineFiles: list(path, LIMITS.changesTold),
  /** The maximum number of workers for a user's keyed state machine; null for the default. */
  machineWorkers: nullable(machineWorkersCodec),
  /** The genesis state, if the manifest has one. If null, it is beside the manifest. */
  genesis: nullable(path),
  /**
   * How many signers must report the same log before the peer executes a batch. With 0, the batch's
   * certificate is enough.
   */
  confirm: uint(LIMITS.signers),
  /**
   * The signers to follow, or null for all. A snapshot is requested from the first of them first.
   */
  follow: nullable(list(uint(LIMITS.signers), LIMITS.signers)),
  /** Whether a peer with an empty store starts from a snapshot instead of the whole history. */
  fromSnapshot: bool,
  /** The peer keeps its whole history, although the manifest has a retention period. */
  archive: bool,
  /** The peer's name in logs and metrics. If null, the name is derived from the peer's key. */
  name: nullable(text(64, 1)),
  /** The sinks for executed transactions, each in the syntax of `--sink`. */
  sinks: sinksCodec,
}
const configCodec = (source: unknown) => objectWith(fields, { tokenFile: path }, source)

/** The configuration of a peer, with the paths of its files and of its store folder. */
export type PeerConfig = Omit<
  Decoded<ReturnType<typeof configCodec>>,
  'confirm' | 'tokenFile' | 'archive' | 'genesis' | 'machineFiles' | 'machineWorkers'
> & {
  /** Undefined for the default, which follows from the addresses file. */
  confirm?: number | undefined
  machineWorkers?: number | null
  machineFiles?: string[]
  archive?: boolean
  genesis?: string | null
  /** The file with the peer's key, if that is not in the store. */
  key?: string | undefined
} & RemoteApiConfig

/** The number of hex digits of the key that a peer's default name contains. */
const NAME_DIGITS = 8

/** A peer's configuration after its files have been loaded. */
export interface LoadedPeer {
  name: string
  manifest: Manifest
  key: PeerKey
  /** Rereads the addresses file, to which signers may have been added. */
  addresses: () => Promise<AddressBook>
  url: URL
  /** Undefined if every program on this host may read without a token. */
  token: string | undefined
  /** Undefined if the API serves only this host. */
  remoteApi: RemoteApi | undefined
  store: string
  /** The file of the genesis manifest's state machine, unless that is built in. */
  machineFile: string | undefined
  /** The path at which the peer looks for the genesis state, if it needs it. */
  genesisFile: string
  machineWorkers: number | undefined
  confirm: number
  /** The indexes of the signers to follow, in ascending order and without duplicates. */
  follow: number[]
  sinks: readonly SinkSpec[]
  fromSnapshot: boolean
  archive: boolean
  /** The index of the first signer from which to request a snapshot. */
  first: number
}

/**
 * Reads a peer's configuration from a JSON file. Throws `NOT_FOUND`, `BAD_INPUT` or `BAD_ENCODING`.
 */
export async function readPeerConfig(file: string): Promise<PeerConfig> {
  const json = await readJsonFile(file)
  return fromJson(
    configCodec(json),
    typeof json === 'object' && json !== null && !Array.isArray(json)
      ? { sinks: [], archive: false, genesis: null, machineFiles: [], machineWorkers: null, ...json }
      : json,
    file,
  )
}

/**
 * Validates a peer's configuration, loads the files that it names, and installs its state machine
 * files. Throws `NOT_FOUND`, `BAD_INPUT`, `BAD_ENCODING` or `STORE_FAILED`.
 */
export async function loadPeer(
  config: PeerConfig,
  crypto: LoadedCrypto,
  warn: (message: string) => void = () => undefined,
): Promise<LoadedPeer> {
  const manifest = await new ManifestCache(crypto).load(config.manifest)
  const { n, quorum } = manifest
  const follow = [...new Set(config.follow ?? manifest.signers.keys())].sort((a, b) => a - b)
  const unknown = follow.find((signer) => signer >= n)
  if (unknown !== undefined)
    throw new MusigError('BAD_INPUT', `there is no signer ${unknown} to follow; they are numbered 0 to ${n - 1}`)
  if (follow.length === 0) throw new MusigError('BAD_INPUT', 'a peer needs at least one signer to follow')
  const book = await readAddressBook(config.addresses, manifest)
  // A replacement at the address of the signer that it has replaced does not enlarge the cluster.
  const confirm = config.confirm ?? defaultConfirm(manifest, Math.max(n, new Set(book.values()).size))
  // A healthy cluster may have only a quorum of signers running, so more confirmations might never
  // arrive.
  if (confirm > quorum)
    throw new MusigError(
      'BAD_INPUT',
      `--confirm ${confirm} is more than the quorum of ${quorum}, so the peer might wait indefinitely; give at most ${quorum}`,
    )
  if (confirm > follow.length)
    throw new MusigError(
      'BAD_INPUT',
      `--confirm ${confirm}${config.confirm === undefined ? ', the default,' : ''} needs ${confirm} signers to follow, not ${follow.length}; lower --confirm or follow more signers`,
    )
  const { fromSnapshot } = config
  const byzantineBound = manifest.deltaMs > 0 ? manifest.syncByzantineBound : manifest.asyncByzantineBound
  if (fromSnapshot && follow.length <= byzantineBound)
    throw new MusigError(
      'BAD_INPUT',
      `--from-snapshot needs ${byzantineBound + 1} signers to follow, not ${follow.length}, because that many must confirm the snapshot`,
    )
  const first = config.follow?.[0] ?? Math.floor(Math.random() * n)
  await readAddresses(config.addresses, manifest)
  const url = apiUrl(config.api, 'the API address')
  const remoteApi = await loadRemoteApi(url, config, warn)
  const sinks = await readSinks(config.sinks)
  await makeSecretFolder(config.store)
  const key = await (config.key === undefined
    ? loadOrCreatePeerKey(config.store, crypto.ed25519)
    : readPeerKey(config.key, crypto.ed25519))
  const name = config.name ?? `peer-${toHex(key.linkKey).slice(0, NAME_DIGITS)}`
  const machineFiles = [config.machineFile ?? [], config.machineFiles ?? []].flat()
  const machineFile = await installStartupFiles(config.store, manifest.machine, machineFiles)
  return {
    name,
    manifest,
    key,
    addresses: followAddressBook(config.addresses, manifest, warn),
    url,
    token: await loadPeerToken(config, manifest),
    remoteApi,
    store: config.store,
    machineFile,
    genesisFile: genesisFileOf(manifest, config.manifest, config.genesis ?? undefined),
    machineWorkers: config.machineWorkers ?? undefined,
    confirm,
    follow,
    fromSnapshot,
    archive: config.archive ?? false,
    first,
    sinks,
  }
}
