/**
 * The entry of the bundle that holds only `tx submit`, which scripts call in loops. It offers the
 * part of oclif that bin/run.js uses, but loads neither the list of commands nor the plugins.
 */
import { handle, Plugin, settings } from '@oclif/core'
import pjson from '../../package.json' with { type: 'json' }
import TxSubmit from '../../src/commands/tx/submit.js'
import { packageFolder as root } from '../../src/lib/system/package-folder.js'

/** `argv` begins with the two words of the command. */
async function run(/** @type {string[]} */ argv) {
  const { name, version, oclif } = pjson
  const withoutCommands = { name, version, oclif: { bin: oclif.bin, dirname: oclif.dirname } }
  const plugin = new Plugin({ root, isRoot: true, ignoreManifest: true, pjson: withoutCommands })
  await plugin.load()
  TxSubmit.id = 'tx:submit'
  await TxSubmit.run(argv.slice(2), { root, plugins: new Map([[name, plugin]]) })
}

export const core = { handle, run, settings }
