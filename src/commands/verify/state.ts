/** `musig verify state`: verifies a state export offline. */
import { Flags } from '@oclif/core'
import { MusigCommand } from '../../lib/tools/cli/base-command.js'
import { fileArg, fileFlag } from '../../lib/tools/cli/path-flags.js'
import { allowUnsandboxedFlag } from '../../lib/tools/cli/state-machine-flag.js'
import { requireSandbox } from '../../lib/tools/cluster/require-sandbox.js'
import {
  exportRows,
  lacksConfirmation,
  missingCodeWarnings,
  unconfirmedWarnings,
} from '../../lib/tools/cluster/state-export/describe-export.js'
import { withExportedMachine } from '../../lib/tools/cluster/state-export/exported-machine.js'
import { verifyExportFile } from '../../lib/tools/cluster/state-export/verify-export.js'

export default class VerifyState extends MusigCommand {
  static override summary = 'Verify a state export: its format, its checksum and its digest.'
  static override description =
    'This shows that the file is complete and that its content has the digest in its header. It also shows whether the signers confirmed that digest to “state export”. That record is not signed, so rely on it only in a file that you exported and kept yourself. Exit code 1: the digest is wrong, or the export is unconfirmed. Exit code 2: the file is malformed, cut off or damaged. See docs/operating/backups.md.'
  static override examples = [
    '<%= config.bin %> verify state state.jsonl',
    '<%= config.bin %> verify state state.jsonl --machine dist/machine.js --json',
  ]
  static override args = { file: fileArg({ description: 'The file of “musig state export”.', required: true }) }
  static override flags = {
    machine: fileFlag({
      description:
        'The file of your own state machine. The digest of a whole-state machine is verified only by running this file, or with --allow-unsandboxed the one in the export.',
    }),
    ...allowUnsandboxedFlag,
    'allow-unconfirmed': Flags.boolean({ description: 'Exit with 0 even if the export is unconfirmed.' }),
  }

  async run(): Promise<object> {
    const { args, flags } = await this.parse(VerifyState)
    const { machine: machineFile, 'allow-unsandboxed': allowUnsandboxed } = flags
    if (machineFile !== undefined) await requireSandbox(machineFile, { allowUnsandboxed })
    const verify = (file: string | undefined) => verifyExportFile(args.file, file)
    // Only a snapshot needs its state machine here, and such a machine runs outside the sandbox.
    const summary = allowUnsandboxed
      ? await withExportedMachine({ genesisFile: args.file, machineFile, allowUnsandboxed }, verify)
      : await verify(machineFile)
    this.log(`${args.file} is a complete export.`)
    this.table(['field', 'value'], exportRows(summary))
    if (summary.isConfirmed)
      this.log(
        'The confirmation is the file’s own record, and is not signed. Rely on it only if you exported and kept the file.',
      )
    for (const line of [...unconfirmedWarnings(summary), ...missingCodeWarnings(summary)]) this.warn(line)
    if (!summary.isDigestVerified)
      this.warn(
        `only the state machine can verify the digest of its snapshot; ${summary.hasCode ? 'if you trust the code in the export, run it with --allow-unsandboxed' : 'give its file with --machine'}`,
      )
    if (!lacksConfirmation(summary) || flags['allow-unconfirmed']) return summary
    this.markCheckFailed()
    const reason = 'an unconfirmed export does not pass; to accept it, give --allow-unconfirmed'
    this.warn(reason)
    return { ...summary, reason }
  }
}
