/** `musig signer init`: creates the store of a signer whose key has never signed. */
import { resolve } from 'node:path'
import { createFirstStore } from '../../lib/node/storage/first-store.js'
import { MusigCommand } from '../../lib/tools/cli/base-command.js'
import { folderFlag } from '../../lib/tools/cli/path-flags.js'

export default class SignerInit extends MusigCommand {
  static override summary = 'Create the store of a new signer, whose key has never signed.'
  static override description =
    'Run this command once, before the signer’s first start, as root or as the signer’s user. The signer can then start from a snapshot and vote without waiting for signers that are down. Never run it for a key whose store was lost, or from a script that runs at every start: the signer could contradict its earlier signatures. After a loss, use “signer start --accept-lost-history”. See docs/operating/reconfiguration.md.'
  static override examples = ['<%= config.bin %> signer init --store /var/lib/musig/eve/store']
  static override flags = {
    store: folderFlag({
      description: 'The folder for the signer’s records. It must be missing or empty.',
      required: true,
    }),
  }

  async run(): Promise<object> {
    const { flags } = await this.parse(SignerInit)
    await createFirstStore(flags.store)
    this.log(`Created the store ${flags.store}. Start the signer without --accept-lost-history.`)
    return { store: resolve(flags.store) }
  }
}
