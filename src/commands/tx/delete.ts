/** `musig tx delete`: deletes a document. */
import { Args, Flags } from '@oclif/core'
import { transactionText } from '../../lib/inspect/report/format-transaction.js'
import { deletePayload } from '../../lib/protocol/machines/json-document-store.js'
import { typedName } from '../../lib/protocol/machines/parse-operation-payloads.js'
import { MusigCommand } from '../../lib/tools/cli/base-command.js'
import { sendFlags, submitSettingsOf } from '../../lib/tools/cli/transaction-flags.js'
import { isAccepted, submitOne } from '../../lib/tools/cluster/submission/submit-one.js'

export default class TxDelete extends MusigCommand {
  static override summary = 'Delete a document.'
  static override description =
    'The document’s version number is kept, so a document that is created again never reuses a version. See docs/documents.md.'
  static override examples = ['<%= config.bin %> tx delete doc:1', '<%= config.bin %> tx delete doc:1 --version 3']
  static override args = {
    id: Args.string({ ignoreStdin: true, description: 'The document’s id, such as doc:1.', required: true }),
  }
  static override flags = {
    version: Flags.integer({ description: 'Delete only if the document is at this version.', min: 0, helpValue: 'V' }),
    ...sendFlags,
  }

  async run(): Promise<object> {
    const { args, flags } = await this.parse(TxDelete)
    const sending = submitSettingsOf(flags, this.home(flags))
    const result = await this.interruptible((signal) =>
      submitOne({ ...sending, signal }, deletePayload(typedName(args.id, 'doc:'), flags.version), 'documents'),
    )
    if (!isAccepted(result)) this.markCheckFailed()
    this.draw((options) => transactionText(result, options))
    return result
  }
}
