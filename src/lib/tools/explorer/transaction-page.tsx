/** Renders the page of a transaction, or of a batch that has several. */

import { jsonText } from '../../base/sanitize-output.js'
import type { ReportData } from '../../inspect/report/report-data.js'
import { Card } from '../../inspect/style/components.js'
import { OrderView, TreeAndSignatureCards } from './batch-views.js'
import { explorerPage } from './page-layout.js'
import { BatchDetails, PositionCard, ResultCard, TransactionDetails, Why } from './transaction-cards.js'
import { TransactionList } from './transaction-list-pages.js'
import { encoded, Fold, Id } from './values.js'

/** Renders the page. `count` is the number of the batch's transactions, of which some are given. */
export function transactionPage(
  cluster: string,
  { transactions, batches: [batch] }: Pick<ReportData, 'transactions' | 'batches'>,
  count = transactions.length,
): string {
  const isLive = transactions.some(({ data: { status } }) => status !== 'executed' && status !== 'rejected')
  const one = count === 1 ? transactions[0] : undefined
  const title = one ? 'Transaction' : 'Batch'
  const pictures = batch?.pictures
  // The order view says why an executed batch has its position, except with fair order.
  const isExplainedByOrder = typeof pictures === 'object' && one?.data.status === 'executed' && !one.arrivals
  const { txId = '', batchId, index, position, receipt, status, path } = transactions[0]?.data ?? {}
  const shown = { txId, batchId, index, position, receipt }
  const proof = status === 'executed' && <Check name="proof" of={txId} request={{ shown }} />
  const certificate = path && batchId && <Check name="certificate" of={batchId} request={{ batchId }} />
  return explorerPage(
    { cluster, title, isLive },
    <>
      <h1 class="title">
        {title} <Id id={one ? txId : (batchId ?? '')} copy={`${title.toLowerCase()} id`} />
      </h1>
      {one ? (
        <>
          <ResultCard one={one} proof={proof} />
          {!isExplainedByOrder && <PositionCard one={one} />}
        </>
      ) : (
        <TransactionList
          title={
            count > transactions.length ? `The first ${transactions.length} of ${count} transactions` : 'Transactions'
          }
          transactions={transactions.map(({ data }) => data)}
        />
      )}
      {pictures !== undefined && (
        <Card id="order" title="Order: why the batch has this position">
          {typeof pictures === 'string' ? <p>{pictures}</p> : <OrderView of={pictures.order} />}
        </Card>
      )}
      {typeof pictures === 'object' && <TreeAndSignatureCards of={pictures} />}
      <Card title="Protocol details">
        {isExplainedByOrder && (
          <Fold title="Why it has this position">
            <Why of={one} />
          </Fold>
        )}
        {one ? <TransactionDetails one={one} certificate={certificate} /> : certificate}
        {batch && <BatchDetails batch={batch} />}
      </Card>
    </>,
  )
}

/**
 * A placeholder that the browser script fills with its own verdict, a download link, and the
 * command that verifies the download. `verify-in-web-worker.ts` receives `request`.
 */
function Check({ name, of, request }: { name: 'proof' | 'certificate'; of: string; request: object }) {
  return (
    <div class="stack">
      <span data-check={jsonText(request)}>Not verified in this browser.</span>
      <small>
        <a href={`/${name}/${encoded(of)}`} class="download">
          Download the {name}
        </a>{' '}
        and check it with <code>musig verify {name === 'proof' ? 'proof' : 'cert'} FILE</code>
      </small>
    </div>
  )
}
