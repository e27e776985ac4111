/** `musig tx transfer`: transfers an amount between accounts of the ledger. */
import { Args } from '@oclif/core'
import { transactionText } from '../../lib/inspect/report/format-transaction.js'
import { transferPayload } from '../../lib/protocol/machines/ledger.js'
import { typedName } from '../../lib/protocol/machines/parse-operation-payloads.js'
import { MusigCommand } from '../../lib/tools/cli/base-command.js'
import { sendFlags, submitSettingsOf, wholeNumberArg } from '../../lib/tools/cli/transaction-flags.js'
import { isAccepted, submitOne } from '../../lib/tools/cluster/submission/submit-one.js'

export default class TxTransfer extends MusigCommand {
  static override summary = 'Transfer an amount between two accounts of the ledger.'
  static override description =
    'The two accounts are the dependency keys, so the transfer is ordered relative to every other transaction on either account. The transfer fails, with exit code 1, if an account does not exist, the balance is too low, or the source account belongs to another key. See docs/guide.md.'
  static override examples = [
    '<%= config.bin %> tx transfer alice bob 10',
    '<%= config.bin %> tx transfer alice bob 10 --to 2 --json',
  ]
  static override args = {
    from: Args.string({
      ignoreStdin: true,
      description: 'The source account, which the client must own.',
      required: true,
    }),
    to: Args.string({ ignoreStdin: true, description: 'The destination account.', required: true }),
    amount: wholeNumberArg({ ignoreStdin: true, description: 'The amount, as a whole number.', required: true }),
  }
  static override flags = { ...sendFlags }

  async run(): Promise<object> {
    const { args, flags } = await this.parse(TxTransfer)
    const sending = submitSettingsOf(flags, this.home(flags))
    const result = await this.interruptible((signal) =>
      submitOne(
        { ...sending, signal },
        transferPayload(typedName(args.from, 'acct:'), typedName(args.to, 'acct:'), args.amount),
        'ledger',
      ),
    )
    if (!isAccepted(result)) this.markCheckFailed()
    this.draw((options) => transactionText(result, options))
    return result
  }
}
