/** `musig tx open`: opens an account in the ledger. */
import { Args } from '@oclif/core'
import { transactionText } from '../../lib/inspect/report/format-transaction.js'
import { openPayload } from '../../lib/protocol/machines/ledger.js'
import { typedName } from '../../lib/protocol/machines/parse-operation-payloads.js'
import { MusigCommand } from '../../lib/tools/cli/base-command.js'
import { sendFlags, submitSettingsOf, wholeNumberArg } from '../../lib/tools/cli/transaction-flags.js'
import { isAccepted, submitOne } from '../../lib/tools/cluster/submission/submit-one.js'

const DEFAULT_AMOUNT = 1000

export default class TxOpen extends MusigCommand {
  static override summary = 'Open an account in the ledger.'
  static override description =
    'The transaction is signed with the client’s key, and that key owns the new account. If the account already exists, the transaction fails and the exit code is 1. See docs/guide.md.'
  static override examples = [
    '<%= config.bin %> tx open alice 100',
    '<%= config.bin %> tx open alice 100 && <%= config.bin %> tx open bob 0 && <%= config.bin %> tx transfer alice bob 10',
    '<%= config.bin %> tx open carol --as carol --to 3',
  ]
  static override args = {
    name: Args.string({ ignoreStdin: true, description: 'The name of the account.', required: true }),
    amount: wholeNumberArg({ ignoreStdin: true, description: `The opening balance (default: ${DEFAULT_AMOUNT}).` }),
  }
  static override flags = { ...sendFlags }

  async run(): Promise<object> {
    const { args, flags } = await this.parse(TxOpen)
    const sending = submitSettingsOf(flags, this.home(flags))
    const result = await this.interruptible((signal) =>
      submitOne(
        { ...sending, signal },
        openPayload(typedName(args.name, 'acct:'), args.amount ?? DEFAULT_AMOUNT),
        'ledger',
      ),
    )
    if (!isAccepted(result)) this.markCheckFailed()
    this.draw((options) => transactionText(result, options))
    if (args.amount === undefined && isAccepted(result) && !this.jsonEnabled())
      this.note(
        `No amount was given, so the opening balance is the default of ${DEFAULT_AMOUNT}. To choose it, run: musig tx open NAME AMOUNT`,
      )
    return result
  }
}
