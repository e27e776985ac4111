/** `musig tx show`: shows one transaction, and can write its certificate to a file. */
import { Args } from '@oclif/core'
import { idPrefix } from '../../lib/base/normalize-user-input.js'
import { jsonText } from '../../lib/base/sanitize-output.js'
import { clusterFlag, MusigCommand } from '../../lib/cli/base-command.js'
import { fileFlag } from '../../lib/cli/path-flags.js'
import { fromFlag, verifyFlag, verifySettingsOf } from '../../lib/cli/transaction-flags.js'
import { writeOutput } from '../../lib/cli/write-output-file.js'
import { withCluster } from '../../lib/cluster/open-cluster-client.js'
import { transactionText } from '../../lib/inspect/format-transaction.js'

export default class TxShow extends MusigCommand {
  static override summary = 'Show a transaction: its position in the order, how it was decided, and its result.'
  static override description =
    'The id may be shortened to six or more characters. The command shows the current status and does not wait for execution. A rejected (invalid) transaction is known only to the signer that rejected it.'
  static override examples = [
    '<%= config.bin %> tx show 3f2a91',
    '<%= config.bin %> tx show 3f2a91 --json',
    '<%= config.bin %> tx show 3f2a91 --certificate certificate.json && <%= config.bin %> verify cert certificate.json',
  ]
  static override args = {
    id: Args.string({
      ignoreStdin: true,
      description: 'The transaction’s id, or a prefix of it.',
      required: true,
    }),
  }
  static override flags = {
    certificate: fileFlag({
      description: 'Write the certificate of the transaction’s batch to this file, - for stdout.',
    }),
    ...fromFlag,
    ...verifyFlag,
    ...clusterFlag,
  }

  async run(): Promise<object> {
    const { args, flags } = await this.parse(TxShow)
    const id = idPrefix(args.id, 'transaction')
    const { certificate: file, cluster, from } = flags
    const { result, certificate } = await withCluster(
      { home: this.home(flags), cluster, ...verifySettingsOf(flags) },
      async ({ client }) => {
        const result = await client.show(id, { from })
        return { result, certificate: file === undefined ? undefined : await client.certificate(result.txId, { from }) }
      },
    )
    if (file !== undefined && certificate !== undefined) {
      if (file !== '-' || !this.jsonEnabled()) writeOutput(file, `${jsonText({ schema: 1, ...certificate }, 2)}\n`)
      if (file === '-') return { ...result, certificate }
      if (!this.jsonEnabled()) this.note(`The certificate is in ${file}`)
    }
    this.draw((options) => transactionText(result, options))
    return result
  }
}
