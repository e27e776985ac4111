/**
 * Renders the explorer's transaction pages: a transaction with the diagrams of its batch, and lists
 * of transactions.
 */

import { jsonText } from '../base/sanitize-output.js'
import type { ArrivalTimes } from '../inspect/arrival-times.js'
import { batchSection, transactionSection } from '../inspect/cluster-report-html.js'
import type { ReportData } from '../inspect/cluster-report-types.js'
import { TRANSACTION_COLUMNS, type TransactionData, transactionRow } from '../inspect/format-transaction.js'
import { escapeText, link, paragraph, section, table } from '../inspect/html-builders.js'
import { shortId } from '../inspect/terminal-formatting.js'
import { element } from '../inspect/xml-elements.js'
import type { TransactionResult } from '../node/api/response-builders.js'
import { encoded, explorerPage } from './page-layout.js'

/** The maximum number of a transaction's keys that one row lists. */
const MAX_LISTED_KEYS = 3

/**
 * Renders a table of transactions, with links to each transaction and to the logs of its keys. The
 * position in the log of `key` is listed first.
 */
export function transactionTable(transactions: readonly TransactionResult[], key?: string): string {
  if (transactions.length === 0) return paragraph('No transactions yet. Submit one with: musig tx submit')
  const rows = transactions.map((one) => {
    const [id, position, ...cells] = transactionRow(one)
    return [
      { markup: link(`/tx/${one.txId}`, String(id)) },
      { markup: positionLinks(one.position, key) ?? escapeText(String(position ?? '')) },
      ...cells.map((cell) => cell ?? null),
    ]
  })
  return element('div', { class: 'transactions' }, table(TRANSACTION_COLUMNS, rows))
}

/**
 * Renders a transaction's height in each key log, as links to those logs. Returns undefined if it
 * has no position.
 */
function positionLinks(position: TransactionResult['position'], wanted?: string): string | undefined {
  const heights = Object.entries(position).sort(([a], [b]) => Number(b === wanted) - Number(a === wanted))
  if (heights.length === 0) return undefined
  const shown = heights.slice(0, MAX_LISTED_KEYS).map(([key, height]) => `${keyLink(key)}\u00a0${height}`)
  return [...shown, ...(heights.length > MAX_LISTED_KEYS ? [`${heights.length - MAX_LISTED_KEYS} more`] : [])].join(
    ', ',
  )
}

function keyLink(key: string): string {
  return link(`/key/${encoded(key)}`, key)
}

/**
 * Renders the page for transactions, with an explanation of each position and the diagrams of their
 * batches.
 */
export function transactionPage(
  cluster: string,
  { transactions, batches }: Pick<ReportData, 'transactions' | 'batches'>,
): string {
  const isOver = transactions.every(({ data: { status } }) => status === 'executed' || status === 'rejected')
  return explorerPage(
    cluster,
    transactions.length === 1 ? 'transaction' : 'batch',
    [
      ...transactions.map((one) => {
        const keys = one.content?.deps ?? Object.keys(one.data.position)
        return transactionSection(
          one,
          keys.length === 0 ? '' : element('p', {}, 'Logs of its keys: ', keys.map(keyLink).join(' · ')),
          neighbourLinks(one.arrivals?.times),
          ...checks(one.data),
        )
      }),
      ...batches.map(batchSection),
    ],
    { isLive: !isOver },
  )
}

/** Renders links to the transactions before and after one that has arrival times. */
function neighbourLinks(times: ArrivalTimes | undefined): string {
  const links = (['before', 'after'] as const).flatMap((side) => {
    const txId = times?.[side]?.txId
    return txId === undefined ? [] : [`${link(`/tx/${txId}`, shortId(txId))} ${side} it`]
  })
  return links.length === 0 ? '' : element('p', {}, 'Its neighbours: ', links.join(' · '))
}

/** Renders the checks of an executed transaction's receipt and of a decided batch's certificate. */
function checks({ txId, batchId, index, position, receipt, status, path }: TransactionData): string[] {
  const shown = { txId, batchId, index, position, receipt }
  return [
    status === 'executed' ? check('Proof of the receipt', { shown }, `/proof/${txId}`, 'proof') : '',
    path !== null && batchId !== null ? check('Certificate', { batchId }, `/certificate/${batchId}`, 'cert') : '',
  ]
}

/**
 * Renders a placeholder that the browser script fills with its own verdict, a download link, and
 * the command that verifies the download. `verify-in-web-worker.ts` receives `request`.
 */
function check(name: string, request: object, download: string, command: string): string {
  return element(
    'p',
    {},
    element('span', { 'data-check': jsonText(request), 'data-name': name }, `${name}: not checked in this browser.`),
    ' ',
    link(download, `Download the ${name.toLowerCase()}`),
    escapeText(' · '),
    element('code', {}, escapeText(`musig verify ${command} FILE`)),
  )
}

/**
 * Renders the log of a key. `value` is the key's value in the state machine, or undefined if it has
 * none.
 */
export function keyPage(
  cluster: string,
  key: string,
  transactions: readonly TransactionResult[],
  { value, isFirst, isLast }: { value: unknown; isFirst: boolean; isLast: boolean },
): string {
  const oldest = transactions.at(-1)?.txId
  const height = isFirst ? transactions[0]?.position[key] : undefined
  return explorerPage(
    cluster,
    key,
    [
      section(
        'key',
        `Key ${key}`,
        ...(value === undefined ? [] : [element('pre', { tabindex: '0' }, escapeText(JSON.stringify(value, null, 2)))]),
        ...(transactions.length === 0
          ? []
          : [
              paragraph(
                `${height === undefined ? '' : `The log is at height ${height}. `}Transactions on this key, newest first. The number is the position in the key’s log.`,
                'faint',
              ),
            ]),
        ...(value === undefined && isFirst && transactions.length === 0
          ? [paragraph('No transaction has used this key.')]
          : [transactionTable(transactions, key)]),
        ...(isLast || oldest === undefined
          ? []
          : [element('p', {}, link(`/key/${encoded(key)}?before=${oldest}`, 'Earlier transactions'))]),
      ),
    ],
    { isLive: isFirst },
  )
}
