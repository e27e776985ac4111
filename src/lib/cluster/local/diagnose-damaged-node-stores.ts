/**
 * Lets `cluster up` continue without the nodes whose own key or store is unusable: recognizes them
 * by the errors in their logs, and tells the operator how to recover each of them.
 */
import { shellWord } from '../../base/errors.js'
import type { NodeRef } from '../../client/client.js'
import { PEER_KEY_ADVICE } from '../../node/keys/peer-key.js'
import { ADVICE } from '../../storage/store-errors.js'
import { type ClusterFolder, type ClusterRecord, clusterFlagSuffix, nodeArgument, nodeName } from '../cluster-folder.js'
import { peerProcessName } from './launch-peers.js'
import { errorInLog, processGroups } from './launch-signers.js'
import type { StartedProcess } from './process-control.js'

/** A node that did not start because its own key or store is unusable. */
export interface DamagedNode {
  node: NodeRef
  /** The process that ended because of the damage. */
  process: StartedProcess
  /** One line with the damage and the commands that recover the node. */
  message: string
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
        const reason = explain(folder, record, node, error)
        const { member } = node
        return reason === undefined
          ? []
          : [{ node: member, process, message: `${nodeName(member)} stays down: ${reason}` }]
      })
    })
}

/** Returns the error with the way back, or undefined if it is not about this node's own files. */
function explain(
  folder: ClusterFolder,
  { name }: ClusterRecord,
  { member: node, store, key }: { member: NodeRef; store: string; key?: string },
  error: string,
): string | undefined {
  const isSigner = typeof node === 'number'
  const advice = [...Object.values(ADVICE), PEER_KEY_ADVICE].find((text) => error.endsWith(`; ${text}`))
  // The name of the rollback-protection file begins with that of the key.
  const namesOwnFile = [store, key].some((path) => path !== undefined && error.includes(folder.resolve(path)))
  if (!namesOwnFile && (isSigner || advice === undefined)) return undefined
  const restart = `musig cluster restart ${nodeArgument(node)}`
  const suffix = clusterFlagSuffix(name)
  // Only a store that is known to be damaged may be deleted. Any other one may be the only copy.
  if (advice === undefined) return `${error}; repair or restore its files, then run: ${restart}${suffix}`
  const recovery = `rm -r ${shellWord(folder.resolve(store))} && ${restart}${isSigner ? ' --accept-lost-history' : ''}`
  return `${error.slice(0, -advice.length)}to rebuild its store from the signers, run: ${recovery}${suffix}`
}
