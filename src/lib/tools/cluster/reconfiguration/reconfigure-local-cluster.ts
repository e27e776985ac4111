/**
 * Evicts, admits or replaces a signer of a local cluster, or starts a garbage-collection epoch
 * (protocol/epochs.md). Creates and starts a signer that joins. `local-reconfiguration.ts` approves
 * and submits the step.
 */

import { existsSync } from 'node:fs'
import { dirname } from 'node:path'
import { equalBytes, toHex } from '../../../base/bytes.js'
import { MusigError } from '../../../base/errors.js'
import { randomSecretKey } from '../../../node/keys/key-derivation.js'
import { insecureKey, type OpenKey, openKeyFile, openSecret, writeKeyFile } from '../../../node/keys/keystore.js'
import { readAddressBook } from '../../../node/process/config-files.js'
import { createFirstStore } from '../../../node/storage/first-store.js'
import { signerEntry } from '../../../protocol/model/manifest.js'
import type { LoadedCrypto } from '../../../system/crypto/load-crypto.js'
import { makePrivateFolder } from '../../../system/private-files.js'
import {
  activeSigners,
  type ClusterFolder,
  type ClusterRecord,
  clusterFlagSuffix,
  findSigner,
  nodeRecord,
  type SignerRecord,
} from '../cluster-folder.js'
import { awaitReady } from '../local/await-ready.js'
import { logOf, processName } from '../local/configure-byzantine-signers.js'
import { writeAddresses } from '../local/create-cluster.js'
import { freePorts } from '../local/find-free-ports.js'
import { abortStart, launch } from '../local/launch-signers.js'
import type { StartedProcess } from '../process-control.js'
import { safePastTime, signerSetStep } from './build-proposal.js'
import { type LocalReconfiguration, type LocalResult, withReconfiguration } from './local-reconfiguration.js'
import type { ReconfigurationOptions } from './submit-reconfiguration.js'

/** The result of evicting, admitting or replacing a signer. */
export interface SignerSetChange extends LocalResult {
  /** The signer that was evicted or admitted. After a replacement, it is the new signer. */
  signer: number
}

/** The longest name that a manifest allows, in bytes. */
const MAX_NAME_BYTES = 64

/** Evicts a signer. Throws `NOT_FOUND`, `BAD_INPUT` and the errors of `submitReconfiguration`. */
export function evictSigner(
  home: string,
  cluster: string,
  named: number | string,
  signal: AbortSignal,
  options: Omit<ReconfigurationOptions, 'signal'> = {},
): Promise<SignerSetChange> {
  return withReconfiguration(home, cluster, { ...options, signal }, async (reconfiguration) => {
    const signer = findSigner(reconfiguration.record, named)
    const { index } = signer
    if (signer.evictedIn !== null)
      throw new MusigError('BAD_INPUT', `signer ${index} was already evicted in epoch ${signer.evictedIn}`)
    if (reconfiguration.manifest.n === 1)
      throw new MusigError(
        'BAD_INPUT',
        `cannot evict signer ${index}: it is the only signer left; remove the cluster with: musig cluster rm${clusterFlagSuffix(cluster)}`,
      )
    return { ...(await reconfiguration.apply({ type: 'evict', publicKey: signer.publicKey })), signer: index }
  })
}

/**
 * Options of `admitSigner`. If the signer was admitted but is not running, `warn` receives the
 * command that the user must still run.
 */
export interface AdmitOptions extends ReconfigurationOptions {
  name: string | undefined
  /** The signer that leaves in the same reconfiguration, if the new signer replaces one. */
  replaces?: number | undefined
  warn: (line: string) => void
  /** Receives the progress of the new signer, if it takes a while to catch up. */
  onCatchingUp?: (line: string) => void
}

/**
 * Creates a new signer, admits it, starts it and waits until it is ready. Throws `ALREADY_EXISTS`
 * if the name is in use, `StartFailed`, and the errors of `evictSigner`.
 */
export function admitSigner(home: string, cluster: string, options: AdmitOptions): Promise<SignerSetChange> {
  const { name, replaces, warn } = options
  return withReconfiguration(home, cluster, options, async (reconfiguration) => {
    const { folder, record, crypto, manifest } = reconfiguration
    const index = record.signers.length
    const replaced = replaces === undefined ? undefined : nodeRecord(record, replaces)
    const signerName = validateNewName(record, name ?? `signer-${index}`, replaced)
    const key = await newKey(folder, index, crypto)
    // An interrupted command may have admitted the signer without starting it.
    const admitted = manifest.signers.find(({ publicKey }) => equalBytes(publicKey, key.publicKey))
    if (replaced && replaced.evictedIn !== null && !admitted)
      throw new MusigError(
        'BAD_INPUT',
        `signer ${replaces} was already evicted in epoch ${replaced.evictedIn}; add a signer with: musig cluster admit${clusterFlagSuffix(cluster)}`,
      )
    const entry = admitted ?? signerEntry(crypto, key.secretKey, key.linkSecretKey, signerName)
    const signer: SignerRecord = {
      ...{
        index,
        name: entry.name,
        publicKey: entry.publicKey,
        url: await addressOf(reconfiguration, admitted?.publicKey),
      },
      ...{ key: keyPath(index), store: `signers/${index}/store`, log: logOf(index, record) },
      ...{ pid: null, evictedIn: null, joinedIn: null },
    }
    // The other signers read the new address when the epoch starts.
    await writeAddresses(folder, { ...record, signers: [...record.signers, signer] })
    const step = signerSetStep(
      replaced?.evictedIn === null ? replaced.publicKey : undefined,
      admitted ? undefined : entry,
    )
    const made = await reconfiguration.apply(step).catch((error: unknown) => {
      const command = replaces === undefined ? 'admit' : `replace ${replaces}`
      if (error instanceof MusigError && !error.definite)
        warn(
          `the reconfiguration may still be committed; to start the new signer then, repeat: musig cluster ${command}${clusterFlagSuffix(cluster)}`,
        )
      throw error
    })
    signer.joinedIn = admitted ? manifest.epoch : made.epoch
    // No command starts a signer before it is in the record, so this key has never signed.
    if (!existsSync(folder.resolve(signer.store))) await createFirstStore(folder.resolve(signer.store))
    record.signers.push(signer)
    await folder.write(record)
    await startSigner(reconfiguration, signer, options)
    return { ...made, signer: index }
  })
}

/** Returns a free address, or for a signer that is already admitted the one that others know. */
async function addressOf(
  { folder, record, manifest }: LocalReconfiguration,
  admittedKey: Uint8Array | undefined,
): Promise<string> {
  const known =
    admittedKey && (await readAddressBook(folder.resolve(record.addresses), manifest)).get(toHex(admittedKey))
  if (known) return known
  const taken = new Set([...record.signers, ...record.peers].map(({ url }) => Number(new URL(url).port)))
  const [port] = await freePorts(1, taken, folder.path)
  return `http://127.0.0.1:${port}`
}

/** Starts a signer that was just admitted, and waits until it is ready. */
async function startSigner(
  { folder, record, manifest }: LocalReconfiguration,
  { index }: SignerRecord,
  { signal, warn, onCatchingUp }: AdmitOptions,
): Promise<void> {
  const started: StartedProcess[] = []
  try {
    await launch(folder, record, [processName(index, record)], started)
    await awaitReady(folder, record, { started, quorum: manifest.quorum, signal, onProgress: () => {}, onCatchingUp })
  } catch (error) {
    await abortStart(folder, record, started)
    warn(
      `signer ${index} was admitted but is not running; start it with: musig cluster restart ${index}${clusterFlagSuffix(record.name)}`,
    )
    throw error
  }
}

function prunes({ snapshotEvery }: ClusterRecord, { retentionSeconds }: LocalReconfiguration['manifest']): boolean {
  return snapshotEvery > 0 || retentionSeconds !== undefined
}

/** The result of starting a garbage-collection epoch. */
export type GcEpochResult = LocalResult

/**
 * Starts a garbage-collection epoch, which has the same signers. Signers that prune then discard
 * the earlier history, and the transactions that expired before `time` (seconds since 1970). The
 * default `time` allows for clock skew. Throws the errors of `evictSigner`.
 */
export function startGcEpoch(
  home: string,
  cluster: string,
  signal: AbortSignal,
  time?: number,
  options: Omit<ReconfigurationOptions, 'signal'> = {},
): Promise<GcEpochResult> {
  return withReconfiguration(home, cluster, { ...options, signal }, (reconfiguration) => {
    const { record, manifest } = reconfiguration
    // A history sink writes only closed epochs, so it needs renewals even if nobody prunes.
    const writesHistory = record.peers.some(({ sinks }) => sinks.some((sink) => sink.startsWith('history:')))
    if (!prunes(record, manifest) && !writesHistory)
      throw new MusigError(
        'BAD_INPUT',
        `the signers of the cluster “${cluster}” keep their whole history, so there is nothing to garbage-collect; enable pruning first: musig cluster down${clusterFlagSuffix(cluster)}, then musig cluster up --snapshot-every 10000${clusterFlagSuffix(cluster)}`,
      )
    // A shorter retention period has later cut-off times, and a renewal must not go back behind them.
    const epochs = [0, ...record.epochs.map(({ epoch }) => epoch)]
    const manifests = [manifest, ...epochs.map((epoch) => reconfiguration.folder.manifest(record, epoch))]
    return reconfiguration.apply({ type: 'renew', time: time ?? Math.max(...manifests.map(safePastTime)) })
  })
}

/**
 * Returns the name for a new signer. Throws `BAD_INPUT` if it is invalid, and `ALREADY_EXISTS` if
 * another signer has it.
 */
function validateNewName(record: ClusterRecord, name: string, replaced?: SignerRecord): string {
  if (name === '' || Buffer.byteLength(name) > MAX_NAME_BYTES || /\p{Cc}/u.test(name))
    throw new MusigError(
      'BAD_INPUT',
      `“${name.slice(0, MAX_NAME_BYTES)}” is not a valid signer name: give 1 to ${MAX_NAME_BYTES} bytes without control characters`,
    )
  const other = activeSigners(record).find((signer) => signer.name === name && signer !== replaced)
  if (other)
    throw new MusigError('ALREADY_EXISTS', `signer ${other.index} is already called “${name}”; give another --name`)
  return name
}

function keyPath(index: number): string {
  return `signers/${index}/key.json`
}

/** Generates the key of a new signer, or opens the key that an interrupted command generated. */
async function newKey(
  folder: ClusterFolder,
  index: number,
  crypto: LoadedCrypto,
): Promise<OpenKey & { kind: 'signer' }> {
  const path = folder.resolve(keyPath(index))
  await makePrivateFolder(dirname(path))
  try {
    await writeKeyFile(path, insecureKey(openSecret('signer', randomSecretKey(), crypto)))
  } catch (error) {
    if (!(error instanceof MusigError) || error.code !== 'ALREADY_EXISTS') throw error
  }
  const key = await openKeyFile(path, crypto)
  if (key.kind !== 'signer') throw new MusigError('BAD_INPUT', `${path} holds a client key, but a signer key is needed`)
  return key
}
