/** Renders the overview page of a cluster: alarms, load, signers and the latest transactions. */
import { clusterFlagSuffix } from '../cluster/cluster-folder.js'
import { networkLines } from '../cluster/local/inject-network-faults.js'
import type { ClusterStatus } from '../cluster/status/collect-status.js'
import { orderWarnings } from '../cluster/status/order-divergence.js'
import { machineWarnings } from '../cluster/status/state-machine-warnings.js'
import { nonVotingWarnings } from '../cluster/status/warn-about-non-participating-nodes.js'
import { faultParts } from '../inspect/cluster-report-html.js'
import { escapeText, link, paragraph, section, table, wide } from '../inspect/html-builders.js'
import type { FaultsData } from '../inspect/merge-fault-reports.js'
import { signerRanges } from '../inspect/multi-signature-diagram-layout.js'
import { count, milliseconds } from '../inspect/terminal-formatting.js'
import { element } from '../inspect/xml-elements.js'
import { actionForms } from './cluster-action-forms.js'
import type { Overview } from './cluster-data-source.js'
import { encoded, explorerPage } from './page-layout.js'
import { clusterActions } from './run-actions-from-web-page.js'
import { loadCharts } from './throughput-charts-svg.js'
import type { LoadSample } from './throughput-history.js'
import { transactionTable } from './transaction-pages.js'

/**
 * The symbol and colour of each signer state. Symbols keep states distinguishable without colour.
 * States that are not listed are transitional.
 */
const MARKS: Readonly<Record<string, readonly [mark: string, tone: string]>> = {
  ready: ['●', 'good'],
  down: ['✗', 'bad'],
  silent: ['✗', 'bad'],
  paused: ['‖', 'warn'],
}

export function overviewPage({ status, faults, reports, latest }: Overview, load: readonly LoadSample[]): string {
  const { cluster, n, quorum, peers, ready, epoch, machine } = status
  const state = `${ready ? 'Ready' : 'Not ready'} · ${count(n, 'signer')} · quorum ${quorum}${epoch > 0 ? ` · epoch ${epoch}` : ''} · ${machine.name}`
  return explorerPage(
    cluster,
    ready ? 'ready' : status.halted ? 'halted' : 'no quorum',
    [
      ...alarms(status, faults.evidence).map((line) => paragraph(line, 'alarm')),
      paragraph(state, 'lead'),
      element('div', { class: 'charts' }, ...loadCharts(load).map((chart) => wide(chart))),
      section('signers', 'Signers', signerTiles(status, reports, faults.evidence)),
      ...(peers.length === 0
        ? []
        : [
            section(
              'peers',
              'Peers',
              table(
                ['peer', 'state', 'executed', 'behind'],
                peers.map(({ index, state, executed, behind }) => [index, state, executed, behind]),
              ),
            ),
          ]),
      ...(faults.asked.length === 0
        ? [paragraph('No node is responding.')]
        : [section('latest', 'Latest transactions', transactionTable(latest)), faultSection(faults)]),
      section('do', 'Try it', actionForms(cluster, clusterActions(machine.name))),
    ],
    { isLive: true },
  )
}

/** Renders the proven and suspected faults, with download links for the proofs. */
export function faultSection(faults: FaultsData): string {
  const file = (name: string) => ({ markup: link(`/evidence/${encoded(name)}`, name) })
  return section('faults', 'Faults', ...faultParts(faults, file))
}

/** Renders a compact tile for each signer, because a large cluster has hundreds of signers. */
function signerTiles(
  { signers }: ClusterStatus,
  reports: Overview['reports'],
  evidence: FaultsData['evidence'],
): string {
  const provablyFaulty = new Set(evidence.flatMap((proof) => proof.signers))
  const participation = new Map(reports.map(({ node, conduct }) => [node, conduct]))
  const maxExecuted = Math.max(0, ...signers.map(({ executed }) => executed ?? 0))
  const tiles = signers
    .filter(({ evictedIn }) => evictedIn === null)
    .map(({ index, state, lie: strategy, executed }) => {
      const { votes, latencyMs } = participation.get(index) ?? {}
      const [mark, tone] = MARKS[state] ?? ['◌', 'warn']
      const facts = [
        provablyFaulty.has(index) ? '! provably faulty' : '',
        strategy === null ? '' : `attack strategy: ${strategy}`,
        latencyMs?.vote ? `votes after ${milliseconds(latencyMs.vote.p50)}` : '',
        votes && votes.missed > 0 ? `${missedShare(votes)} of votes missed` : '',
        executed !== null && executed < maxExecuted - LAG_THRESHOLD ? `${maxExecuted - executed} batches behind` : '',
      ].filter((fact) => fact !== '')
      return element(
        'li',
        {},
        element(
          'a',
          { href: `/signer/${index}` },
          element('strong', {}, `${index} `),
          element('span', { class: tone }, `${mark} `),
          escapeText(state),
          ...facts.map((fact) => element('small', {}, escapeText(fact))),
        ),
      )
    })
  return element('ul', { class: 'tiles' }, ...tiles)
}

/**
 * A signer counts as lagging only if it is more than this many batches behind, because the signers
 * are not all queried at the same instant.
 */
const LAG_THRESHOLD = 50

/** Formats the percentage of votes that a signer missed, such as `3 %`. */
export function missedShare({ given, missed }: { given: number; missed: number }): string {
  const share = (100 * missed) / Math.max(1, given + missed)
  return share > 0 && share < 1 ? 'under 1 %' : `${Math.round(share)} %`
}

/** Lists the problems that need the user's attention, each with its cause. */
function alarms(status: ClusterStatus, evidence: FaultsData['evidence']): string[] {
  const { ready, quorum, signers, orders } = status
  // Signers in the state `no quorum` are only waiting for others, so they are not a cause.
  const idle = signers.filter(({ state }) => !['ready', 'evicted', 'no quorum'].includes(state))
  const missing = [...new Set(idle.map(({ state }) => state))].map((state) => {
    const alike = idle.filter((signer) => signer.state === state)
    return `${signerRanges(alike.map(({ index }) => index))} (${state})`
  })
  const provablyFaulty = [...new Set(evidence.flatMap((proof) => proof.signers))].sort((a, b) => a - b)
  const down = signers.filter(({ state }) => state === 'down').map(({ index }) => index)
  const start = down.length === idle.length && down.length === status.n ? 'up' : `restart ${down.join(' ')}`
  const restart = down.length > 0 ? `; start them with: musig cluster ${start}${clusterFlagSuffix(status.cluster)}` : ''
  return [
    ...(ready || status.halted
      ? []
      : [
          `No quorum: ${quorum === 1 ? 'one signer is' : `${quorum} signers are`} needed. Missing: ${missing.join('; ')}${restart}`,
        ]),
    ...orderWarnings(orders),
    ...machineWarnings(status),
    ...nonVotingWarnings(status),
    ...networkLines(status.network),
    ...(evidence.length > 0
      ? [
          `Provably faulty: ${provablyFaulty.length === 1 ? 'signer' : 'signers'} ${signerRanges(provablyFaulty)}; ${count(evidence.length, 'proof')} under Faults below`,
        ]
      : []),
  ]
}
