/** `musig tx why`: explains why a transaction is not executed yet, or why it has its position. */
import { Args } from '@oclif/core'
import { idPrefix } from '../../lib/base/normalize-user-input.js'
import { reasonOnOneLine } from '../../lib/base/sanitize-output.js'
import { wrap } from '../../lib/base/terminal-width.js'
import { signerQueries } from '../../lib/client/query-all-nodes.js'
import { drawArrivalsText } from '../../lib/inspect/arrivals/arrival-times-text.js'
import { ArrivalTimesFetcher } from '../../lib/inspect/arrivals/fetch-arrival-times.js'
import { explainTransaction, fetchBatchFacts } from '../../lib/inspect/batch/fetch-diagrams.js'
import { nodeEd25519 } from '../../lib/system/crypto/ed25519.js'
import { clusterFlag, MusigCommand } from '../../lib/tools/cli/base-command.js'
import { textOptions } from '../../lib/tools/cli/terminal-output.js'
import { fromFlag } from '../../lib/tools/cli/transaction-flags.js'
import { withCluster } from '../../lib/tools/cluster/open-cluster-client.js'

export default class TxWhy extends MusigCommand {
  static override summary = 'Explain why a transaction is not executed yet, or why it has its position in the order.'
  static override description =
    'Prints a one-sentence explanation, and then the details. For a pending transaction, these say which signers or earlier batches it waits for. For an executed one, they name the batch that precedes it on each key, and explain that order. See docs/reference/command-details.md.'
  static override examples = ['<%= config.bin %> tx why 3f2a91', '<%= config.bin %> tx why 3f2a91 --json']
  static override args = {
    id: Args.string({
      ignoreStdin: true,
      description: 'The transaction’s id, or a prefix of it.',
      required: true,
    }),
  }
  static override flags = { ...fromFlag, ...clusterFlag }

  async run(): Promise<object> {
    const { args, flags } = await this.parse(TxWhy)
    const id = idPrefix(args.id, 'transaction')
    const { cluster, from } = flags
    const { result, why, arrivalTimes } = await withCluster(
      { home: this.home(flags), cluster },
      async ({ client, numbering }) => {
        const result = await client.show(id, { from })
        const source = signerQueries(client, numbering)
        const arrivalTimes = await new ArrivalTimesFetcher(source, nodeEd25519, from).fetch(result)
        return {
          result,
          why: explainTransaction(await fetchBatchFacts(source, result, from), result, arrivalTimes),
          arrivalTimes,
        }
      },
    )
    const { width } = textOptions()
    // Continuation lines of a detail are indented further than its first line.
    const details = why.details.flatMap((detail) =>
      wrap(detail, width - 4).map((line, i) => `${i === 0 ? '  ' : '    '}${line}`),
    )
    for (const line of [...wrap(reasonOnOneLine(why.sentence), width), ...details]) this.logVerbatim(line)
    if (arrivalTimes) {
      this.log()
      this.draw((options) => drawArrivalsText(arrivalTimes, [], options))
    }
    return { txId: result.txId, batchId: result.batchId, status: result.status, ...why, arrivalTimes }
  }
}
