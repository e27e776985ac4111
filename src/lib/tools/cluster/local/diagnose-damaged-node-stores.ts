/**
 * Lets `cluster up` continue without the nodes whose own key or store is unusable: recognizes them
 * by the errors in their logs, and tells the operator how to recover each of them.
 */
import { shellWord } from '../../../base/errors.js'
import type { NodeRef } from '../../../client/client.js'
import { PEER_KEY_ADVICE } from '../../../node/keys/peer-key.js'
import { ADVICE } from '../../../node/storage/store-errors.js'
import type { Health } from '../../../protocol/contract/status.js'
import {
  activeSigners,
  type ClusterFolder,
  type ClusterRecord,
  clusterFlagSuffix,
  nodeArgument,
  nodeName,
} from '../cluster-folder.js'
import type { StartedProcess } from '../process-control.js'
import { peerProcessName } from './launch-peers.js'
import { errorInLog, processGroups, statusClientOf, statusOf } from './launch-signers.js'

/** The states of a signer that has opened its store, and can serve its history. */
const INTACT_STATES: readonly Health[] = ['ready', 'no quorum', 'compares', 'halted']

/** A node that did not start because its own key or store is unusable. */
export interface DamagedNode {
  node: NodeRef
  /** The process that ended because of the damage. */
  process: StartedProcess
  /** One line with the damage and the way back that deletes nothing. */
  message: string
  /** For a damaged store: the line to use instead if `canRebuildStores`. */
  rebuildMessage?: string
}

/** Whether every decision is known to be in the intact store of some running signer. */
export async function canRebuildStores(folder: ClusterFolder, record: ClusterRecord): Promise<boolean> {
  const client = statusClientOf(folder, record)
  try {
    const signers = activeSigners(record)
    const statuses = await Promise.all(signers.map((signer) => statusOf(client, signer)))
    const intact = statuses.filter((status) => status?.lost === null && INTACT_STATES.includes(status.health))
    // That many signers include a member of every quorum.
    return intact.length > signers.length - folder.manifest(record).quorum
  } finally {
    client.close()
  }
}

/** The nodes whose unusable keys or stores have ended some of these processes. */
export function damagedNodes(
  folder: ClusterFolder,
  record: ClusterRecord,
  started: readonly StartedProcess[],
): DamagedNode[] {
  const groups = processGroups(record)
  return started
    .filter(({ ended }) => ended)
    .flatMap((process) => {
      const signers = (groups.get(process.name) ?? []).map((signer) => ({ ...signer, member: signer.index as NodeRef }))
      const peers = record.peers
        .filter((peer) => peerProcessName(peer) === process.name)
        .map((peer) => ({ ...peer, member: { peer: peer.index } }))
      return [...signers, ...peers].flatMap((node) => {
        const error = errorInLog(folder, node.log, process.logBegin) ?? ''
        const messages = explain(folder, record, node, error)
        return messages ? [{ node: node.member, process, ...messages }] : []
      })
    })
}

/** Returns the error with the way back, or undefined if it is not about this node's own files. */
function explain(
  folder: ClusterFolder,
  { name }: ClusterRecord,
  { member: node, store, key }: { member: NodeRef; store: string; key?: string },
  error: string,
): Pick<DamagedNode, 'message' | 'rebuildMessage'> | undefined {
  const isSigner = typeof node === 'number'
  const advice = [...Object.values(ADVICE), PEER_KEY_ADVICE].find((text) => error.endsWith(`; ${text}`))
  // The name of the rollback-protection file begins with that of the key.
  const namesOwnFile = [store, key].some((path) => path !== undefined && error.includes(folder.resolve(path)))
  if (!namesOwnFile && (isSigner || advice === undefined)) return undefined
  const restart = `musig cluster restart ${nodeArgument(node)}`
  const suffix = clusterFlagSuffix(name)
  const down = `${nodeName(node)} stays down: `
  // Only a store that is known to be damaged may be deleted. Any other one may be the only copy.
  if (advice === undefined) return { message: `${down}${error}; ${remedyFor(error)}, then run: ${restart}${suffix}` }
  const damage = down + error.slice(0, -advice.length)
  const recovery = `rm -r ${shellWord(folder.resolve(store))} && ${restart}${isSigner ? ' --accept-lost-history' : ''}`
  return {
    message: `${damage}do not delete this store, because too few signers are known to have an intact one. If you have a backup of the whole cluster, stop the cluster, move its folder aside, and restore the backup into an empty folder: files that are unpacked over a store mix with it. Otherwise see docs/operating/storage.md`,
    rebuildMessage: `${damage}to rebuild its store from the signers, run: ${recovery}${suffix}`,
  }
}

/** The log has only the text of an error, in the words of Node or of LevelDB. */
export function remedyFor(error: string): string {
  if (/ENOSPC|EDQUOT|no space left|quota exceeded|disk is full/i.test(error)) return 'free some space on its disk'
  if (/EROFS|read-only file system/i.test(error)) return 'make its disk writable'
  if (/EACCES|EPERM|permission denied|not permitted/i.test(error)) return 'give this user access to its files'
  if (/EMFILE|ENFILE|too many open files/i.test(error)) return 'raise the limit on open files'
  if (/\bEIO\b|input\/output error/i.test(error)) return 'check its disk'
  return 'correct that and keep its store'
}
