/** `musig machine install`: copies a state machine file into the store of a signer or peer. */
import { existsSync } from 'node:fs'
import { MusigError, reasonOf } from '../../lib/base/errors.js'
import { installMachineFile } from '../../lib/node/execution/machine-files.js'
import { PREPARATION_DAYS, requestPreparation } from '../../lib/node/execution/versions/preparation-request.js'
import { databasePath } from '../../lib/node/storage/store-folder.js'
import { MusigCommand } from '../../lib/tools/cli/base-command.js'
import { fileArg, folderFlag } from '../../lib/tools/cli/path-flags.js'

export default class MachineInstall extends MusigCommand {
  static override summary =
    'Install a state machine file in the store of a signer or peer, before an upgrade or repair.'
  static override description =
    'Run this command on the machine of the node, as root or as the user who owns the store. The node may keep running, and begins to prepare the migration of a sandboxed file. The command does not run the file, and the node executes transactions with it only after a quorum of operators has approved an upgrade or repair that names its digest. A node that is waiting for the file resumes by itself. See docs/operating/application-upgrades.md.'
  static override examples = ['<%= config.bin %> machine install dist/machine.js --store /var/lib/musig/bank-0/store']
  static override args = {
    file: fileArg({ description: 'The state machine’s JavaScript module or executable.', required: true }),
  }
  static override flags = {
    store: folderFlag({ description: 'The node’s store folder.', required: true }),
  }

  async run(): Promise<object> {
    const { args, flags } = await this.parse(MachineInstall)
    if (!existsSync(databasePath(flags.store)))
      throw new MusigError(
        'NOT_FOUND',
        `${flags.store} is not a store that you can read; give the folder that the node’s --store names, or start a new node with --machine-file`,
      )
    const installed = await installMachineFile(flags.store, args.file)
    this.log(`Installed ${installed.digest} as ${installed.path}`)
    try {
      await requestPreparation(flags.store, installed.digest)
      if (!this.jsonEnabled())
        this.note(
          `If the file has a new migration in the sandbox, the node keeps it prepared for ${PREPARATION_DAYS} days. Follow it with: musig cluster status`,
        )
    } catch (error) {
      this.warn(`the node will not prepare the upgrade: ${reasonOf(error)}`)
    }
    return installed
  }
}
