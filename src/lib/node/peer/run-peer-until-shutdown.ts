/**
 * Runs one peer in a process, restarting it when it asks for that. `process-lifecycle.ts` has the
 * code that signer and peer processes share; `running-peer.ts` has the peer itself.
 */

import { NodeSupervisor, type NodeSupervisorOptions } from '../process/node-supervisor.js'
import { type ProcessOptions, runNodes } from '../process/process-lifecycle.js'
import { loadPeer, type PeerConfig } from './peer-config.js'
import { RunningPeer } from './running-peer.js'

/**
 * Runs a peer until SIGTERM, SIGINT or a failure, and resolves with the exit code. Rejects if the
 * peer cannot start.
 */
export function runPeer(peer: PeerConfig, options: ProcessOptions): Promise<number> {
  return runNodes(options, async ({ crypto, log, version, failed }) => {
    const config = await loadPeer(peer, crypto, (message) => log.warn(message))
    const own = log.child({ self: config.name })
    const discovered = {}
    const start: NodeSupervisorOptions['start'] = async ({ restarts, startsOver: restart }) =>
      RunningPeer.start({
        config,
        crypto,
        log: own,
        version,
        discovered,
        restart,
        restarts,
        failed,
      })
    return [new NodeSupervisor({ start, failed })]
  })
}
