/**
 * `musig inspect report`: writes a self-contained HTML report on a transaction, a batch or the
 * latest transactions.
 */
import { Args, Flags } from '@oclif/core'
import { MusigError } from '../../lib/base/errors.js'
import { idPrefix } from '../../lib/base/normalize-user-input.js'
import type { NodeRef } from '../../lib/client/client.js'
import type { TransactionResult } from '../../lib/protocol/contract/transactions.js'
import { loadCrypto } from '../../lib/system/crypto/load-crypto.js'
import { clusterFlag, MusigCommand } from '../../lib/tools/cli/base-command.js'
import { fileFlag } from '../../lib/tools/cli/path-flags.js'
import { fromFlag } from '../../lib/tools/cli/transaction-flags.js'
import { writeOutput } from '../../lib/tools/cli/write-output-file.js'
import { withCluster } from '../../lib/tools/cluster/open-cluster-client.js'
import { healthOf } from '../../lib/tools/cluster/status/cluster-health.js'
import { ClusterInspector } from '../../lib/tools/explorer/cluster-data-source.js'
import { reportHtml } from '../../lib/tools/explorer/report-page.js'

/** The maximum number of transactions in one report. */
const MAX_TRANSACTIONS = 50

export default class InspectReport extends MusigCommand {
  static override summary = 'Write a shareable HTML report on a transaction, a batch or the latest transactions.'
  static override description =
    'The report has the verdict of cluster status, each transaction with its position, the diagrams of each batch, and the faulty signers. The page needs no scripts and no network. It contains no keys, tokens or addresses, but it does contain the transactions’ payloads. See docs/reference/command-details.md.'
  static override examples = [
    '<%= config.bin %> inspect report 3f2a91 -o report.html',
    '<%= config.bin %> inspect report --last 10 -o report.html',
    '<%= config.bin %> inspect report 3f2a91 -o - > report.html',
  ]
  static override args = {
    id: Args.string({ ignoreStdin: true, description: 'The id of a transaction or batch, or a prefix of it.' }),
  }
  static override flags = {
    output: fileFlag({ char: 'o', description: 'Write the report to this file, - for stdout.', required: true }),
    last: Flags.integer({
      description: 'Report on the latest N transactions.',
      min: 1,
      max: MAX_TRANSACTIONS,
      helpValue: 'N',
    }),
    ...fromFlag,
    ...clusterFlag,
  }

  async run(): Promise<object> {
    const { args, flags } = await this.parse(InspectReport)
    const { output, last, cluster, from } = flags
    if ((args.id === undefined) === (last === undefined))
      throw new MusigError('BAD_INPUT', 'give the id of a transaction or batch, or --last N')
    if (output === '-' && this.jsonEnabled())
      throw new MusigError(
        'BAD_INPUT',
        'the report and --json cannot both go to stdout; give a file name for the report',
      )
    const id = args.id === undefined ? undefined : idPrefix(args.id, 'transaction or batch')
    const clusterLocation = { home: this.home(flags), cluster }
    const data = await withCluster(clusterLocation, async (connection) => {
      const view = new ClusterInspector(clusterLocation, connection, loadCrypto())
      const { transactions, isCutByPruning } =
        id === undefined
          ? await connection.client.listPage({ limit: last ?? MAX_TRANSACTIONS, from })
          : { transactions: await this.resultsOf(view, id, from), isCutByPruning: false }
      const results = id === undefined ? transactions.map((result) => ({ ...result, verified: false })) : transactions
      const explained = await view.explain(results, from)
      const poll = await view.poll()
      return {
        madeAt: new Date().toISOString(),
        version: this.config.version,
        ...explained,
        isCutByPruning,
        faults: poll.faults,
        status: poll.status,
        health: healthOf(poll),
      }
    })
    const page = reportHtml(data)
    writeOutput(output, page)
    const txIds = data.transactions.map(({ data: { txId } }) => txId)
    if (!this.jsonEnabled() && output !== '-') this.note(`The report is in ${output}`)
    return {
      file: output,
      bytes: Buffer.byteLength(page),
      txIds,
      batchIds: data.batches.map(({ batchId }) => batchId),
      ...(data.isCutByPruning && { isCutByPruning: true }),
    }
  }

  /**
   * Finds the transaction with this id, or the transactions of the batch with this id. Throws
   * `NOT_FOUND` if there is neither.
   */
  private async resultsOf(view: ClusterInspector, id: string, from: NodeRef | undefined): Promise<TransactionResult[]> {
    const { found, count } = await view.find(id, MAX_TRANSACTIONS, from)
    if (count > found.length)
      this.warn(`the batch contains ${count} transactions; the report shows only the first ${found.length}`)
    return found
  }
}
