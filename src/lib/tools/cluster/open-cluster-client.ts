/**
 * Opens a cluster for a command: reads the cluster's folder and manifest, and creates a client for
 * its signers, which is closed when the work is done.
 */

import { toHex } from '../../base/bytes.js'
import { Client, type ClientOptions } from '../../client/client.js'
import type { Numbering } from '../../client/query-all-nodes.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import { ClusterFolder, type ClusterRecord } from './cluster-folder.js'
import { refuseRunningCopy } from './running-copy.js'

/** A cluster's name and the state folder that holds it. */
export interface ClusterLocation {
  home: string
  cluster: string
}

/** Whether the client verifies results, which it does by default, and how it reports culprits. */
export type VerifySettings = Pick<ClientOptions, 'verify' | 'onCulprit'>

/** An open cluster. */
export interface ClusterConnection {
  folder: ClusterFolder
  /** The manifest from the cluster's folder. Its proofs of possession are not verified. */
  manifest: Manifest
  /** Maps the signer indexes of each epoch to the stable signer numbers that users see. */
  numbering: Numbering
  client: Client
}

/**
 * Opens a cluster from its files. The caller must close `client`. Throws `NOT_FOUND` if there is no
 * such cluster.
 */
export function openCluster({ home, cluster, verify, onCulprit }: ClusterLocation & VerifySettings): ClusterConnection {
  const folder = new ClusterFolder(home, cluster)
  const record = folder.read()
  const manifest = folder.manifest(record)
  const client = new Client({ clusterFile: folder.file, verify, onCulprit })
  return { folder, manifest, numbering: numberingOf(folder, record), client }
}

/**
 * Runs `work` with a connection and closes the connection afterwards. If the signal aborts, the
 * connection is closed at once, and pending requests end with the state known so far. Throws
 * `NOT_FOUND` if there is no such cluster.
 */
export async function withCluster<T>(
  { signal, ...location }: ClusterLocation & VerifySettings & { signal?: AbortSignal | undefined },
  work: (connection: ClusterConnection) => Promise<T>,
): Promise<T> {
  const connection = openCluster(location)
  const { client } = connection
  signal?.addEventListener('abort', () => client.close(), { once: true })
  try {
    await refuseRunningCopy(connection.folder)
    return await work(connection)
  } finally {
    client.close()
  }
}

/**
 * Returns the numbers of a manifest's signers, by index. Those of a later epoch come from the
 * cluster's folder, and are undefined if no folder of that cluster lists them all.
 */
export function readNumbers({ home, cluster }: ClusterLocation, manifest: Manifest): number[] | undefined {
  if (manifest.epoch === 0) return [...manifest.signers.keys()]
  const folder = new ClusterFolder(home, cluster)
  const record = folder.hasRecord() ? folder.read() : undefined
  if (record?.id !== manifest.clusterId) return undefined
  const keys = record.signers.map(({ publicKey }) => toHex(publicKey))
  const numbers = manifest.signers.map(({ publicKey }) => keys.indexOf(toHex(publicKey)))
  return numbers.includes(-1) ? undefined : numbers
}

function numberingOf(folder: ClusterFolder, record: ClusterRecord): Numbering {
  const numbers = new Map(record.signers.map(({ publicKey, index }) => [toHex(publicKey), index]))
  return {
    manifestOf: (epoch) => folder.manifest(record, epoch),
    numberOf({ signers }, index) {
      const publicKey = signers[index]?.publicKey
      return (publicKey && numbers.get(toHex(publicKey))) ?? index
    },
  }
}
