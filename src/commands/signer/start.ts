/** `musig signer start`: runs signers in the foreground, with their log on stdout. */

import { Flags } from '@oclif/core'
import { MusigError } from '../../lib/base/errors.js'
import { having, lacking, type SomeSettings } from '../../lib/base/settings.js'
import { LOG_LEVELS } from '../../lib/node/process/process-lifecycle.js'
import { SIGNER_SETTINGS } from '../../lib/node/replica/signer-settings.js'
import { checkSinks } from '../../lib/node/replica/sinks/sink-flag-parser.js'
import { runSigners } from '../../lib/node/signer/run-signers-until-shutdown.js'
import { readConfigs, type SignerConfig } from '../../lib/node/signer/signer-config.js'
import { databasePath } from '../../lib/node/storage/store-folder.js'
import { MusigCommand } from '../../lib/tools/cli/base-command.js'
import { becomeOwnerOf } from '../../lib/tools/cli/become-owner.js'
import { flagsOf, settingsFromFlags } from '../../lib/tools/cli/flags-from-table.js'
import { NO_VALUE, withOptionalValue } from '../../lib/tools/cli/flags-with-optional-values.js'
import { fileFlag } from '../../lib/tools/cli/path-flags.js'

/** The flags that `--pack` excludes, except those that already exclude it. */
const REPLACED_BY_PACK = Object.entries(flagsOf(lacking(SIGNER_SETTINGS, 'isAllowedWithPack')))
  .filter(([, { exclusive }]) => !exclusive)
  .map(([name]) => name)

export default class SignerStart extends MusigCommand {
  static override summary =
    'Run one signer in the foreground. “cluster up” and every deployment start signers this way.'
  static override description =
    'The key determines which signer of the manifest this is. The signer connects to all other signers and accepts transactions as soon as a quorum is reachable. Between hosts, links use wss:// addresses and are encrypted and authenticated with the keys in the manifest. See docs/reference/command-details.md. docs/reference/connections.md explains the addresses.'
  static override examples = [
    '<%= config.bin %> signer start --manifest manifest.json --key key.json --store store --addresses addresses.json --token-file token',
    '<%= config.bin %> signer start --pack signers.json --log-level warn',
  ]
  // The command has no --json flag, because its log is already JSON.
  static override enableJsonFlag = false
  static override flags = {
    ...flagsOf(SIGNER_SETTINGS),
    pack: fileFlag({
      description:
        'Run several signers in one process. The file holds a JSON list of {manifest, key, store, addresses, tokenFile, …} and replaces the corresponding flags.',
      exclusive: REPLACED_BY_PACK,
    }),
    'log-level': Flags.option({
      options: LOG_LEVELS,
      description: 'The lowest severity that is logged.',
      default: 'info' as const,
    })(),
    bls: Flags.option({
      options: ['blst', 'noble'] as const,
      description: 'The BLS implementation that signs and verifies (default: blst, if it can be loaded).',
    })(),
  }

  async run(): Promise<void> {
    const { flags } = await this.parse(SignerStart, withOptionalValue(this.argv, '--accept-lost-history'))
    const { acceptLostHistoryOf: loss, ...settings } = settingsFromFlags(SIGNER_SETTINGS, flags)
    if (loss === '')
      throw new MusigError('BAD_INPUT', '--accept-lost-history= names no signer; give one, or leave out the “=”')
    const named = loss === undefined || loss === NO_VALUE ? {} : { acceptLostHistoryOf: loss }
    // Files and folders of the store must be readable by their owner only.
    process.umask(0o077)
    await checkSinks(settings.sinks ?? [])
    const single = { ...settings, acceptLostHistory: loss === NO_VALUE }
    const configs = flags.pack === undefined ? [requireComplete(single, flags)] : await readConfigs(flags.pack)
    for (const { store } of configs) becomeOwnerOf(databasePath(store))
    const risk = settings.acceptForkRisk ? { acceptForkRisk: true } : {}
    const signers = configs.map((config) => ({ ...config, ...named, ...risk }))
    process.exit(await runSigners({ signers, logLevel: flags['log-level'], bls: flags.bls }))
  }
}

/** Throws `BAD_INPUT` if the flag of a required setting is missing. */
function requireComplete(settings: SomeSettings<typeof SIGNER_SETTINGS>, flags: Record<string, unknown>): SignerConfig {
  const required = Object.keys(flagsOf(having(SIGNER_SETTINGS, 'isRequired')))
  const missing = required.find((name) => flags[name] === undefined)
  if (missing !== undefined)
    throw new MusigError(
      'BAD_INPUT',
      `--${missing} is missing; a signer needs ${required.map((name) => `--${name}`).join(', ')}, or --pack alone`,
    )
  return settings as SignerConfig
}
