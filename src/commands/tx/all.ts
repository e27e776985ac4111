/** `musig tx all`: changes several documents in one transaction. */
import { Args } from '@oclif/core'
import { utf8 } from '../../lib/base/bytes.js'
import { transactionText } from '../../lib/inspect/report/format-transaction.js'
import { documentsDraft } from '../../lib/protocol/machines/json-document-store.js'
import { readTypedJson } from '../../lib/protocol/machines/transaction-file-parser.js'
import { MusigCommand } from '../../lib/tools/cli/base-command.js'
import { readInput } from '../../lib/tools/cli/read-input.js'
import { sendFlags, submitSettingsOf } from '../../lib/tools/cli/transaction-flags.js'
import { isAccepted, submitOne } from '../../lib/tools/cluster/submission/submit-one.js'

export default class TxAll extends MusigCommand {
  static override summary = 'Change several documents atomically in one transaction.'
  static override description =
    'Takes a JSON list of changes. Each change is an object with “op” (create, update, put, patch, delete), “id” (stock and doc:stock are the same document), and “document” or “patch”. A change with “version” applies only if the document is at that version. {"op":"expect","id":ID,"version":V} only checks a version; version 0 means that the document has never existed. If any change cannot be applied, the transaction fails, no document is changed, and the receipt names that change. See docs/documents.md.'
  static override examples = [
    `<%= config.bin %> tx all '[{"op":"patch","id":"stock","version":7,"patch":{"left":2}},{"op":"create","id":"order.9","document":{"of":"stock"}}]'`,
    '<%= config.bin %> tx all - < changes.json',
  ]
  static override args = {
    changes: Args.string({
      ignoreStdin: true,
      description: 'The changes as a JSON list, or - for stdin.',
      required: true,
    }),
  }
  static override flags = sendFlags

  async run(): Promise<object> {
    const { args, flags } = await this.parse(TxAll)
    const changes = readTypedJson(
      args.changes === '-' ? Uint8Array.from(await readInput('-')) : utf8(args.changes),
      'the list of changes',
    )
    const sending = submitSettingsOf(flags, this.home(flags))
    const draft = documentsDraft({ op: 'all', changes })
    const result = await this.interruptible((signal) => submitOne({ ...sending, signal }, draft, 'documents/2'))
    if (!isAccepted(result)) this.markCheckFailed()
    this.draw((options) => transactionText(result, options))
    return result
  }
}
