/** Renders the overview page of a cluster: health, network, load, signers and transactions. */

import { marginText } from '../../inspect/faults/describe-margin.js'
import { stateName } from '../../inspect/faults/state-names.js'
import { boundsText } from '../../inspect/manifest/format-fault-bounds.js'
import { Badge, Card, Icon, Notice, Table } from '../../inspect/style/components.js'
import { USAGE_FORMATS } from '../../node/process/capacity-limit-warnings.js'
import { displayName } from '../../protocol/machines/state-machine-versions.js'
import { networkLines } from '../cluster/local/inject-network-faults.js'
import { type ClusterHealth, healthOf, rankOf } from '../cluster/status/cluster-health.js'
import { ActionsCard } from './cluster-action-forms.js'
import type { Overview } from './cluster-data-source.js'
import { FaultsCard } from './faults-card.js'
import { NetworkCard } from './network-drawing.js'
import { explorerPage } from './page-layout.js'
import { clusterActions } from './run-actions-from-web-page.js'
import { LoadCharts } from './throughput-charts.js'
import { executedTransactions, type LoadSample } from './throughput-history.js'
import { TransactionList } from './transaction-list-pages.js'
import { roughDuration, Sentences, Stats } from './values.js'

/** The number of transactions that the page lists. */
const LISTED = 10

export function overviewPage(overview: Overview, load: readonly LoadSample[]): string {
  const { status, faults, latest } = overview
  const { cluster, quorum, peers, machine } = status
  const health = healthOf(overview)
  const next = latest.length > LISTED ? latest[LISTED - 1]?.txId : undefined
  const actions = <ActionsCard cluster={cluster} groups={clusterActions(machine.name)} at={{ quorum, ...health }} />
  return explorerPage(
    { cluster, title: health.verdict, section: 'Overview', isLive: true, actions },
    <>
      <HealthCard overview={overview} health={health} />
      <div class="board">
        <NetworkCard health={health} injected={status.network.links} />
        <LoadCharts samples={load} />
        <Card id="signers" title="Signers" aside={<small>{boundsText(status)}</small>}>
          <SignerTable signers={health.signers} />
        </Card>
      </div>
      {peers.length > 0 && (
        <Card id="peers" title="Peers">
          <Table
            head={['peer', 'state', 'executed', 'behind']}
            rows={peers.map(({ index, state, executed, behind }) => [index, stateName(state), executed, behind])}
          />
        </Card>
      )}
      {faults.asked.length === 0 ? (
        <Notice tone="bad">No node is responding.</Notice>
      ) : (
        <>
          <TransactionList
            title="Latest transactions"
            transactions={latest.slice(0, LISTED)}
            next={next}
            isCutByPruning={!next && overview.isCutByPruning}
          />
          <FaultsCard faults={faults} />
        </>
      )}
    </>,
  )
}

function HealthCard({ overview: { status, reports }, health }: { overview: Overview; health: ClusterHealth }) {
  const { verdict, tone, causes, warnings, voters } = health
  const { n, quorum, epoch, machine, ready, order } = status
  const failure = status.stalled ? 'Has a quorum, but accepted work waits too long' : 'Executes nothing'
  const facts = [ready ? `Has a quorum, and ${marginText(health.margin)}` : failure, displayName(machine.name)]
  return (
    <Card id="health" class={tone}>
      <Icon name={tone} />
      <div>
        <h1>
          <strong>{verdict}</strong>
          {causes && `: ${causes}`}
        </h1>
        <p>{[...facts, ...(order === 'fair' ? ['fair order'] : []), `epoch ${epoch}`].join(' · ')}</p>
      </div>
      <Stats
        of={{
          Voting: [voters.length, `of ${n}`],
          Quorum: [quorum],
          Transactions: [executedTransactions(reports)?.toLocaleString('en-US')],
        }}
      />
      <Sentences of={[...warnings, ...networkLines(status.network)]} />
    </Card>
  )
}

/**
 * Lists the signers, the worst first, because only the first rows of a large cluster are visible.
 */
function SignerTable({ signers }: Pick<ClusterHealth, 'signers'>) {
  const rows = signers
    .toSorted((a, b) => rankOf(a) - rankOf(b))
    .map(({ index, name, tone, condition, lie: strategy, executed, uptimeMs, storeBytes, version }) => [
      <>
        <a href={`/signer/${index}`}>{index}</a> <bdi>{name}</bdi>
      </>,
      <>
        <Badge tone={tone}>{condition}</Badge> {strategy !== null && <small>attack strategy: {strategy}</small>}
      </>,
      executed === null ? null : USAGE_FORMATS.count(executed),
      uptimeMs === undefined ? null : roughDuration(uptimeMs / 1000),
      storeBytes === undefined ? null : USAGE_FORMATS.bytes(storeBytes),
      version,
    ])
  return <Table head={['signer', 'status', 'batches', 'uptime', 'store', 'version']} rows={rows} />
}
