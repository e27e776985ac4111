/**
 * The entry point of a peer process in a local cluster. It is bundled into one file, without the
 * CLI.
 */
import { runEntry } from '../process/process-entry-point.js'
import { readPeerConfig } from './peer-config.js'
import { runPeer } from './run-peer-until-shutdown.js'

await runEntry('peer', async (file, options) => runPeer(await readPeerConfig(file), options))
