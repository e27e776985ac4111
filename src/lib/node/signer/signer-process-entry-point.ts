/**
 * The entry point of a signer process in a local cluster. It is bundled into one file, without the
 * CLI. That file is a script, which cannot use `await` at its top level.
 */
import { runEntry } from '../process/process-entry-point.js'
import { runSigners } from './run-signers-until-shutdown.js'
import { readConfigs } from './signer-config.js'

void runEntry('pack', async (file, options) =>
  runSigners({ signers: await readConfigs(file), reread: () => readConfigs(file), ...options }),
)
