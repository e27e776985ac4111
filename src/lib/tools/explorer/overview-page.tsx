/** Renders the overview page of a cluster: health, network, load, signers and transactions. */

import { marginText } from '../../inspect/faults/describe-margin.js'
import { stateName } from '../../inspect/faults/state-names.js'
import { boundsText } from '../../inspect/manifest/format-fault-bounds.js'
import { Badge, Card, Icon, Notice, Table } from '../../inspect/style/components.js'
import { USAGE_FORMATS } from '../../node/process/capacity-limit-warnings.js'
import { spareSigners } from '../../protocol/diagnostics/quorum-margin.js'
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
  const { status, faults, latest, tolerance } = overview
  const { cluster, peers, machine } = status
  const health = healthOf(overview)
  const next = latest.length > LISTED ? latest[LISTED - 1]?.txId : undefined
  const at = { ...status, tolerance, margin: health.margin }
  const actions = <ActionsCard cluster={cluster} groups={clusterActions(machine.name)} at={at} />
  return explorerPage(
    { cluster, title: health.verdict, section: 'Overview', isLive: true, actions },
    <>
      <HealthCard overview={overview} health={health} />
      <div class="board">
        <NetworkCard health={health} injected={status.network.links} />
        <LoadCharts samples={load} />
        <Card id="signers" title="Signers" aside={<small>{boundsText(status)}</small>}>
          <SignerTable signers={health.signers} />
          <EvictedSigners of={status.signers} />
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
  const { verdict, tone, causes, warnings, voters, margin } = health
  const { n, quorum, epoch, machine, stalled, order } = status
  const facts = [progressText(status, margin), displayName(machine.name)]
  const doubtful = voters.filter((signer) => margin.doubtful.includes(signer)).length
  const voting = voters.length - doubtful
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
          // In a stall, a signer that is not yet in doubt may be the one that withholds its vote.
          [stalled && voting >= quorum ? 'Claim to vote' : 'Voting']: [voting, `of ${n}`],
          ...(doubtful > 0 && { 'In doubt': [doubtful] as const }),
          Quorum: [quorum],
          Transactions: [executedTransactions(reports)?.toLocaleString('en-US')],
        }}
      />
      <Sentences of={[...warnings, ...networkLines(status.network)]} />
    </Card>
  )
}

/** Claims a quorum only if the cluster makes progress, and needs no signer that is in doubt. */
function progressText({ ready, stalled }: Overview['status'], margin: ClusterHealth['margin']): string {
  if (!ready && !stalled) return 'Executes nothing'
  if (spareSigners(margin) < 0) return `The cluster ${marginText(margin)}`
  return stalled ? 'Accepted work waits too long' : `Has a quorum, and ${marginText(margin)}`
}

function EvictedSigners({ of }: { of: Overview['status']['signers'] }) {
  const links = of
    .filter(({ evictedIn }) => evictedIn !== null)
    .flatMap(({ index }, i) => [i > 0 && ', ', <a href={`/signer/${index}`}>signer {index}</a>])
  return links.length === 0 ? null : <p id="evicted-signers">Evicted: {links}</p>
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
