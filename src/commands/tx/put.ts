/** `musig tx put`: creates or replaces a document. */
import { Args, Flags } from '@oclif/core'
import { utf8 } from '../../lib/base/bytes.js'
import { transactionText } from '../../lib/inspect/report/format-transaction.js'
import { documentsDraft, MAX_SECONDS } from '../../lib/protocol/machines/json-document-store.js'
import { readTypedJson } from '../../lib/protocol/machines/transaction-file-parser.js'
import { MusigCommand } from '../../lib/tools/cli/base-command.js'
import { readInput } from '../../lib/tools/cli/read-input.js'
import { sendFlags, submitSettingsOf } from '../../lib/tools/cli/transaction-flags.js'
import { isAccepted, submitOne } from '../../lib/tools/cluster/submission/submit-one.js'

export default class TxPut extends MusigCommand {
  static override summary = 'Create or replace a document.'
  static override description =
    'Requires a cluster that was started with --machine documents. The transaction’s dependency key is doc:ID. With --new and --seconds the document works as a lock: the client that creates the document holds the lock until the document is deleted or expires, and the document’s version increases with each new holder. Rely on a lock only by the rule in docs/documents.md, which subtracts twice the cluster’s time bound from its seconds.'
  static override examples = [
    '<%= config.bin %> tx put doc:1 \'{"title":"first"}\'',
    '<%= config.bin %> tx put doc:1 - --version 1 < document.json',
    '<%= config.bin %> tx put doc:lock \'"me"\' --new --seconds 30',
  ]
  static override args = {
    id: Args.string({ ignoreStdin: true, description: 'The document’s id, such as doc:1.', required: true }),
    document: Args.string({ ignoreStdin: true, description: 'The document as JSON, or - for stdin.', required: true }),
  }
  static override flags = {
    version: Flags.integer({ description: 'Write only if the document is at this version.', min: 0, helpValue: 'V' }),
    new: Flags.boolean({ description: 'Write only if the document does not exist.', exclusive: ['version'] }),
    seconds: Flags.integer({
      description: 'Let the document expire after this many seconds, measured by the signers’ clocks.',
      min: 1,
      max: MAX_SECONDS,
      helpValue: 'S',
    }),
    ...sendFlags,
  }

  async run(): Promise<object> {
    const { args, flags } = await this.parse(TxPut)
    const json = readTypedJson(
      args.document === '-' ? Uint8Array.from(await readInput('-')) : utf8(args.document),
      'the document',
    )
    const { version, seconds } = flags
    const fields = {
      op: flags.new ? 'create' : 'put',
      id: args.id,
      document: json,
      ...(version !== undefined && { version }),
      ...(seconds !== undefined && { seconds }),
    }
    const sending = submitSettingsOf(flags, this.home(flags))
    const result = await this.interruptible((signal) =>
      submitOne({ ...sending, signal }, documentsDraft(fields), seconds === undefined ? 'documents' : 'documents/2'),
    )
    if (!isAccepted(result)) this.markCheckFailed()
    this.draw((options) => transactionText(result, options))
    return result
  }
}
