/**
 * Renders a report as a single shareable HTML page. The page needs no scripts and no network,
 * embeds its diagrams as SVG, and is also well-formed XML.
 */

import { timeText } from '../../base/time.js'
import { count, shortId } from '../../inspect/drawing/terminal-formatting.js'
import { stateName } from '../../inspect/faults/state-names.js'
import { boundsText } from '../../inspect/manifest/format-fault-bounds.js'
import { PRUNED_NOTE } from '../../inspect/report/format-transaction.js'
import type { ReportData, ReportPeer, ReportSigner, ReportStatus } from '../../inspect/report/report-data.js'
import { Card, Header, Icon, Table } from '../../inspect/style/components.js'
import { renderDocument } from '../../inspect/style/render-document.js'
import { FaultsCard } from './faults-card.js'
import { PAGE_STYLE } from './page-style.js'
import {
  BatchDetails,
  Operation,
  OrderFigure,
  PositionCard,
  ResultCard,
  Status,
  TransactionDetails,
} from './transaction-cards.js'
import { IsReport } from './values.js'

/** A content security policy that forbids loading resources and running scripts. */
const POLICY = "default-src 'none'; style-src 'unsafe-inline'; base-uri 'none'; form-action 'none'"

/** Renders the report as a complete HTML document. */
export function reportHtml(report: ReportData): string {
  const { transactions, isCutByPruning, batches, faults, status, health, madeAt, version } = report
  const title = `${count(transactions.length, 'transaction')} of cluster ${status.cluster}`
  const contents = transactions.map(({ data }) => [
    <a href={`#tx-${data.txId}`}>{shortId(data.txId)}</a>,
    data.batchId && <a href={`#batch-${data.batchId}`}>{shortId(data.batchId)}</a>,
    <Operation of={data} />,
    <Status of={data} />,
  ])
  const isProved = faults.evidence.length > 0
  return renderDocument(
    { title, policy: POLICY, style: PAGE_STYLE },
    <IsReport.Provider value={true}>
      <Header>
        <nav>
          <a href="#faults">Faults</a>
          <a href="#status">Cluster</a>
        </nav>
      </Header>
      <main>
        <Card id="health" class={health.tone}>
          <Icon name={health.tone} />
          <div>
            <h1>
              <strong>{health.verdict}</strong>
              {health.causes && `: ${health.causes}`}
            </h1>
            <p>Report on {title}</p>
          </div>
        </Card>
        {isProved && <FaultsCard faults={faults} />}
        <Card>
          <small>{`Cluster ${status.id} · generated ${timeText(madeAt)} by musig ${version} from the signers’ responses; signatures and proofs were verified on the machine that generated this report.`}</small>
          <Table class="transactions" head={['transaction', 'batch', 'operation', 'status']} rows={contents} />
          {isCutByPruning && <p class="empty faint">{PRUNED_NOTE}</p>}
        </Card>
        {transactions.map((one) => (
          <>
            <h2 class="title" id={`tx-${one.data.txId}`}>
              Transaction {shortId(one.data.txId)}
            </h2>
            <ResultCard one={one} />
            <PositionCard one={one}>
              <TransactionDetails one={one} />
            </PositionCard>
          </>
        ))}
        {batches.map((batch) => (
          <Card id={`batch-${batch.batchId}`} title={`Batch ${shortId(batch.batchId)}`}>
            <OrderFigure batch={batch} />
            <BatchDetails batch={batch} />
          </Card>
        ))}
        {!isProved && <FaultsCard faults={faults} />}
        <StatusCard status={status} />
      </main>
    </IsReport.Provider>,
  )
}

function StatusCard({ status }: { status: ReportStatus }) {
  const { n, quorum, signers, peers } = status
  const digests = (node: ReportSigner | ReportPeer) =>
    [node.orderDigest, node.machineDigest].map((id) => id && shortId(id))
  return (
    <Card id="status" title="Cluster">
      <p>{`${count(n, 'signer')}, ${quorum} are a quorum. ${boundsText(status)}.`}</p>
      <Table
        head={['signer', 'name', 'state', 'attack strategy', 'executed', 'order', 'machine']}
        rows={signers.map((one) => [one.index, one.name, stateName(one.state), one.lie, one.executed, ...digests(one)])}
      />
      {peers.length > 0 && (
        <Table
          head={['peer', 'state', 'executed', 'behind', 'order', 'machine']}
          rows={peers.map((one) => [one.index, stateName(one.state), one.executed, one.behind, ...digests(one)])}
        />
      )}
    </Card>
  )
}
