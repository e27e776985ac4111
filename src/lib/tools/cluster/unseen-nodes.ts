/**
 * Finds the nodes of a local cluster that run although this command cannot see their processes, as
 * when it runs in a container that shares the folder with its host. A running node holds the lock
 * of its store, and that lock shows in every container.
 */
import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { MusigError } from '../../base/errors.js'
import { listOf } from '../../base/normalize-user-input.js'
import type { NodeRef } from '../../client/client.js'
import { isLockedByOther } from '../../system/flock.js'
import { type ClusterFolder, nodeName } from './cluster-folder.js'
import { type ClusterProcess, processesOf } from './process-control.js'

/** A process that was just killed loses its command line before its locks, and gets this long to end. */
const ENDING_MS = 2_000
const POLL_MS = 100

/** The numbers of the unseen nodes. */
export interface UnseenNodes {
  signers: number[]
  peers: number[]
}

/** Returns the running nodes that belong to none of the `seen` processes. Works without cluster.json. */
export async function findUnseenNodes(folder: ClusterFolder, seen: readonly ClusterProcess[]): Promise<UnseenNodes> {
  const hasSigner = ({ name }: ClusterProcess, index: number) => {
    const [first, last = first] = name.split('-')
    return Number(first) <= index && index <= Number(last)
  }
  const hasPeer = ({ name }: ClusterProcess, index: number) => name === `peer-${index}`
  const find = async (parent: string, store: string, hasNode: typeof hasSigner): Promise<number[]> => {
    const found: number[] = []
    for (const name of await readdir(folder.resolve(parent)).catch(() => [])) {
      if (!/^\d+$/.test(name) || seen.some((one) => hasNode(one, Number(name)))) continue
      if (await isLockedByOther(folder.resolve(join(parent, name, store, 'records', 'LOCK')))) found.push(Number(name))
    }
    return found.sort((a, b) => a - b)
  }
  return { signers: await find('signers', 'store', hasSigner), peers: await find('peers', '', hasPeer) }
}

/**
 * Throws `BUSY` if the cluster has unseen nodes. A command would take them for stopped, and give them
 * other ports, report that it has stopped them, or delete their stores.
 */
export async function refuseUnseenNodes(folder: ClusterFolder): Promise<void> {
  for (const deadline = performance.now() + ENDING_MS; ; await sleep(POLL_MS)) {
    const { signers, peers } = await findUnseenNodes(folder, await processesOf(folder))
    const nodes: NodeRef[] = [...signers, ...peers.map((peer) => ({ peer }))]
    if (nodes.length === 0) return
    if (performance.now() < deadline) continue
    throw new MusigError(
      'BUSY',
      `the cluster “${folder.name}” has running nodes (${listOf(nodes.map(nodeName))}) whose processes this command cannot see, as from another container, so nothing was changed; run the command where the cluster was started`,
    )
  }
}
