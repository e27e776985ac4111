/** Renders lists of transactions: the latest ones, the results of a search, and a key's history. */

import { cut } from '../../base/terminal-width.js'
import { pathText } from '../../inspect/batch/score.js'
import { PRUNED_NOTE, type TransactionData, timeOf, transactionScore } from '../../inspect/report/format-transaction.js'
import { Card, Preformatted, Table } from '../../inspect/style/components.js'
import type { TransactionPage } from '../../protocol/contract/transactions.js'
import { explorerPage } from './page-layout.js'
import { ShortScore } from './score.js'
import { Operation, Sender, Status } from './transaction-cards.js'
import { ageText, dateText, encoded, Fields, Id, keyPath, PageLink } from './values.js'

/** The most keys that a row names, and the most columns of each. */
const MAX_KEYS = 3
const MAX_KEY_COLUMNS = 24

interface ListProps {
  title: string
  transactions: readonly TransactionData[]
  /** The URL of the list's first page. */
  first?: string
  /** The ids before which this page and the next one begin. */
  before?: string | undefined
  next?: string | null | undefined
  isCutByPruning?: boolean | undefined
  /** The key whose positions are shown. */
  onKey?: string
  /** What to say if the whole list is empty. */
  empty?: string
}

/** A card with one page of a list, newest first, and the links to other pages. */
export function TransactionList({
  title,
  transactions,
  first = '/transactions',
  before,
  next,
  isCutByPruning,
  onKey,
  empty,
}: ListProps) {
  const rows = transactions.map((one) => {
    const [time, score] = [timeOf(one), transactionScore(one)]
    return [
      <Id id={one.txId} under="/tx/" />,
      ...(onKey === undefined ? [] : [one.position[onKey]]),
      time === undefined ? null : <span title={dateText(time)}>{ageText(time)}</span>,
      <Sender of={one} />,
      <span class="row">
        <Operation of={one} />{' '}
        {one.receipt?.ok === false && (
          <small class="bad">
            <Fields value={one.receipt.reason} />
          </small>
        )}
      </span>,
      <Keys of={one} />,
      one.path && pathText({ path: one.path, ballot: one.ballot ?? 0 }),
      score && <ShortScore of={score} />,
      <Status of={one} />,
    ]
  })
  const head = [
    'transaction',
    ...(onKey === undefined ? [] : ['position']),
    'time',
    'sender',
    'operation',
    'keys',
    'path',
    'score',
    'status',
  ]
  const none =
    next || before
      ? 'No match in this part of the history.'
      : (empty ?? 'No transactions yet. Submit one with: musig tx submit')
  const paging = (
    <div class="row">
      <small class="faint">One node’s report. Open a transaction to verify it.</small>
      {before && (
        <a class="button" href={first}>
          Newest
        </a>
      )}
      {next && (
        <a class="button" href={`${first}${first.includes('?') ? '&' : '?'}before=${encoded(next)}`}>
          Earlier
        </a>
      )}
    </div>
  )
  return (
    <Card id="transactions" title={title} aside={paging}>
      {rows.length > 0 && <Table class="transactions" head={head} rows={rows} />}
      {(isCutByPruning || rows.length === 0) && <p class="empty faint">{isCutByPruning ? PRUNED_NOTE : none}</p>}
    </Card>
  )
}

function Keys({ of: { position, keys: declared, status } }: { of: TransactionData }) {
  // A Byzantine node may list anything as the keys.
  const keys = Array.isArray(declared) ? declared.map(String) : Object.keys(position)
  if (keys.length === 0) return <small>{status === 'executed' ? 'none' : 'not known'}</small>
  return (
    <span class="fields">
      {keys.slice(0, MAX_KEYS).map((key) => (
        <PageLink to={keyPath(key)}>
          <bdi>{cut(key, MAX_KEY_COLUMNS)}</bdi>
        </PageLink>
      ))}
      {keys.length > MAX_KEYS && <small>and {keys.length - MAX_KEYS} more</small>}
    </span>
  )
}

/** Renders a page of all transactions, or of those with a sender or a key prefix. */
export function listPage(
  cluster: string,
  page: TransactionPage,
  { before, ...filter }: Record<'before' | 'sender' | 'prefix', string | undefined>,
): string {
  const { sender, prefix } = filter
  const query = Object.entries(filter).flatMap(([name, value]) => (value ? `${name}=${encoded(value)}` : []))
  const search = query.length > 0 && {
    first: `/transactions?${query.join('&')}`,
    empty: 'No stored transaction matches.',
  }
  return explorerPage(
    // A search is not repeated, because each one can make a node read many transactions.
    { cluster, title: 'Transactions', section: 'Transactions', isLive: !before && !search },
    <>
      <h1 class="title">
        Transactions {sender && ['from ', <Id id={sender} copy="sender’s key" />]}{' '}
        {prefix && `on keys that start with “${prefix}”`}
      </h1>
      <TransactionList title="Newest first" {...page} before={before} {...search} />
    </>,
  )
}

/**
 * Renders a key's history, the `value` that a query of the key returns, and its `stored` text if that
 * differs. Each is undefined if there is none.
 */
export function keyPage(
  cluster: string,
  key: string,
  { value, stored, ...page }: TransactionPage & { value: unknown; stored?: string | undefined },
  before?: string,
): string {
  const list = { first: keyPath(key), before, onKey: key, empty: 'No transaction has used this key.' }
  return explorerPage(
    { cluster, title: key, isLive: !before },
    <>
      <h1 class="title">Key {key}</h1>
      <TransactionList title="History" {...page} {...list} />
      {value !== undefined && (
        <Card id="state" title="Current state">
          <Preformatted>{JSON.stringify(value, null, 2)}</Preformatted>
        </Card>
      )}
      {stored !== undefined && stored !== JSON.stringify(value) && (
        <Card id="stored" title="Stored value">
          <Preformatted>{stored}</Preformatted>
        </Card>
      )}
    </>,
  )
}
