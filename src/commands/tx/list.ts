/**
 * `musig tx list`: lists the latest transactions in the order in which one signer executed them.
 */
import { Flags } from '@oclif/core'
import { idPrefix } from '../../lib/base/normalize-user-input.js'
import type { Client, ListOptions } from '../../lib/client/client.js'
import { collectPages } from '../../lib/client/reading/collect-pages.js'
import {
  NARROW,
  PRUNED_NOTE,
  TRANSACTION_COLUMNS,
  transactionCells,
} from '../../lib/inspect/report/format-transaction.js'
import type { TransactionPage, TransactionResult } from '../../lib/protocol/contract/transactions.js'
import { clusterFlag, MusigCommand } from '../../lib/tools/cli/base-command.js'
import type { Cell } from '../../lib/tools/cli/render-table.js'
import { fromFlag } from '../../lib/tools/cli/transaction-flags.js'
import { readClientPublicKey } from '../../lib/tools/cluster/client-public-key.js'
import { withCluster } from '../../lib/tools/cluster/open-cluster-client.js'

/** How many digits of an id are shown. */
const SHORT_ID_DIGITS = 8
const MIN_SENDER_DIGITS = 6
const SEARCH_MS = 60_000
const [TRANSACTION, ...OTHERS] = TRANSACTION_COLUMNS
const COLUMNS = [TRANSACTION, 'batch', ...OTHERS]

export default class TxList extends MusigCommand {
  static override summary = 'List the latest transactions, newest first.'
  static override description =
    'The list follows the execution order of one signer. Transactions that share no dependency key may appear in a different order at another signer. Latencies are those measured by the signer that responds. See docs/guide.md.'
  static override examples = [
    '<%= config.bin %> tx list',
    '<%= config.bin %> tx list --limit 100 --from 3 --json',
    '<%= config.bin %> tx list --before 3f2a91',
    '<%= config.bin %> tx list --key acct:alice',
    '<%= config.bin %> tx list --sender 8a88e3dd',
  ]
  static override flags = {
    limit: Flags.integer({
      char: 'l',
      description: 'Maximum number of transactions to list.',
      default: 20,
      min: 1,
      max: 1000,
      helpValue: 'N',
    }),
    before: Flags.string({
      description: 'List only transactions executed before the one with this id or id prefix.',
      helpValue: 'ID',
    }),
    key: Flags.string({ description: 'List only executed transactions with this dependency key.', helpValue: 'KEY' }),
    sender: Flags.string({
      description:
        'List only transactions of this client: the name of a client key, or at least 6 hex digits from the start of a public key.',
      helpValue: 'CLIENT',
    }),
    ...fromFlag,
    ...clusterFlag,
  }

  async run(): Promise<object> {
    const { flags } = await this.parse(TxList)
    const { cluster, from, limit, key } = flags
    const before = flags.before === undefined ? undefined : idPrefix(flags.before, 'transaction')
    const sender =
      flags.sender === undefined
        ? undefined
        : await readClientPublicKey(this.home(flags), flags.sender, MIN_SENDER_DIGITS)
    const page = await withCluster({ home: this.home(flags), cluster }, ({ client }) =>
      sender === undefined
        ? client.listPage({ limit, before, key, from })
        : search(client, { limit, before, key, from, client: sender }),
    )
    const { isCutByPruning = false } = page
    const transactions = page.transactions.map((result) => ({ ...result, verified: false }))
    if (transactions.length > 0) this.table(COLUMNS, transactions.map(rowOf), NARROW)
    else if (!this.jsonEnabled()) this.log(emptyListText({ key, before, client: sender }, isCutByPruning))
    if (isCutByPruning && !this.jsonEnabled()) this.log(PRUNED_NOTE)
    return { transactions, ...(isCutByPruning && { isCutByPruning }) }
  }
}

/** A node searches only a part of its history for each page. */
async function search(
  client: Client,
  options: ListOptions & { limit: number },
): Promise<Omit<TransactionPage, 'next'>> {
  const { limit, before } = options
  let isCutByPruning = false
  const transactions = await collectPages({ limit, before, timeoutMs: SEARCH_MS }, async (position) => {
    const page = await client.listPage({ ...options, ...position })
    isCutByPruning = page.isCutByPruning === true
    return page
  })
  return { transactions, isCutByPruning }
}

/**
 * Returns the message for an empty list. It names the filters that matched nothing, because the
 * cluster may have other transactions.
 */
function emptyListText({ key, before, client }: ListOptions, isCutByPruning: boolean): string {
  const earlier = before === undefined ? '' : ` before transaction ${before.slice(0, SHORT_ID_DIGITS)}`
  if (client !== undefined)
    return `No transactions found from the sender ${client}${key === undefined ? '' : ` with the key “${key}”`}${earlier}.`
  if (key === undefined)
    return before === undefined && !isCutByPruning ? 'No transactions yet.' : `No transactions found${earlier}.`
  const hint = key.includes(':') ? '' : ' Give the whole key: an account has acct:NAME, a document has doc:ID.'
  return `No executed transactions found with the key “${key}”${earlier}.${hint}`
}

function rowOf(result: TransactionResult): Cell[] {
  const [id, ...rest] = transactionCells(result)
  return [id, result.batchId?.slice(0, SHORT_ID_DIGITS), ...rest]
}
