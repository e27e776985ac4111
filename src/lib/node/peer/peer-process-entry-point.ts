/**
 * The entry point of a peer process in a local cluster. It is bundled into one file, without the
 * CLI. That file is a script, which cannot use `await` at its top level.
 */
import { runEntry } from '../process/process-entry-point.js'
import { readPeerConfig } from './peer-config.js'
import { runPeer } from './run-peer-until-shutdown.js'

void runEntry('peer', async (file, options) => runPeer(await readPeerConfig(file), options))
