/** `musig tx patch`: merges a patch into a document. */
import { Args, Flags } from '@oclif/core'
import { utf8 } from '../../lib/base/bytes.js'
import { transactionText } from '../../lib/inspect/report/format-transaction.js'
import { documentsDraft } from '../../lib/protocol/machines/json-document-store.js'
import { readTypedJson } from '../../lib/protocol/machines/transaction-file-parser.js'
import { MusigCommand } from '../../lib/tools/cli/base-command.js'
import { readInput } from '../../lib/tools/cli/read-input.js'
import { sendFlags, submitSettingsOf } from '../../lib/tools/cli/transaction-flags.js'
import { isAccepted, submitOne } from '../../lib/tools/cluster/submission/submit-one.js'

export default class TxPatch extends MusigCommand {
  static override summary = 'Change parts of a document with a JSON merge patch (RFC 7386).'
  static override description =
    'Each field of the patch replaces that field of the document; a null value removes the field. See docs/documents.md.'
  static override examples = ['<%= config.bin %> tx patch doc:1 \'{"title":"better","draft":null}\'']
  static override args = {
    id: Args.string({ ignoreStdin: true, description: 'The document’s id, such as doc:1.', required: true }),
    patch: Args.string({
      ignoreStdin: true,
      description: 'A JSON merge patch (RFC 7386), or - for stdin.',
      required: true,
    }),
  }
  static override flags = {
    version: Flags.integer({
      description: 'Apply the patch only if the document is at this version.',
      min: 0,
      helpValue: 'V',
    }),
    ...sendFlags,
  }

  async run(): Promise<object> {
    const { args, flags } = await this.parse(TxPatch)
    const json = readTypedJson(
      args.patch === '-' ? Uint8Array.from(await readInput('-')) : utf8(args.patch),
      'the patch',
    )
    const fields = {
      op: 'patch',
      id: args.id,
      patch: json,
      ...(flags.version !== undefined && { version: flags.version }),
    }
    const sending = submitSettingsOf(flags, this.home(flags))
    const result = await this.interruptible((signal) =>
      submitOne({ ...sending, signal }, documentsDraft(fields), 'documents'),
    )
    if (!isAccepted(result)) this.markCheckFailed()
    this.draw((options) => transactionText(result, options))
    return result
  }
}
