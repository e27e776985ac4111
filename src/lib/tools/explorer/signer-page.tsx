/**
 * Renders the page of one signer: what it reports about itself, what other nodes report about it,
 * and its faults.
 */
import { SKEW_WARNING_MS, skewText } from '../../base/time.js'
import { milliseconds } from '../../inspect/drawing/terminal-formatting.js'
import type { SignerData } from '../../inspect/faults/format-signer-report.js'
import { stateName } from '../../inspect/faults/state-names.js'
import { Badge, Card, Facts, Notice, Table } from '../../inspect/style/components.js'
import { USAGE_FORMATS } from '../../node/process/capacity-limit-warnings.js'
import { healthOf, type SignerHealth } from '../cluster/status/cluster-health.js'
import { ActionsCard } from './cluster-action-forms.js'
import type { Overview } from './cluster-data-source.js'
import { FaultsCard } from './faults-card.js'
import { explorerPage } from './page-layout.js'
import { signerActions } from './run-actions-from-web-page.js'
import { Id, roughDuration, Stats } from './values.js'

/** The labels of the steps whose latencies a signer reports. */
const STEPS = { vote: 'voted', commit: 'decided', execute: 'executed' } as const

export function signerPage(overview: Overview, data: SignerData): string {
  const { index, name, region, publicKey, linkKey, state, votes, latencyMs, seen, faults } = data
  const { cluster, n } = overview.status
  const health = healthOf(overview)
  const signer = health.signers.find((one) => one.index === index)
  const times = Object.entries(STEPS).flatMap(([step, label]) => {
    const percentiles = latencyMs?.[step as keyof typeof STEPS]
    return percentiles ? [[label, ...[percentiles.p50, percentiles.p95, percentiles.p99].map(milliseconds)]] : []
  })
  // The cluster's record decides, because a Byzantine signer can report any state.
  const evictedIn = overview.status.signers.find((one) => one.index === index)?.evictedIn ?? null
  const isEvicted = evictedIn !== null
  const at = { ...overview.status, tolerance: overview.tolerance, margin: health.margin, signer: index }
  const actions = !isEvicted && <ActionsCard cluster={cluster} groups={signerActions} at={at} />
  const proofs = faults.evidence.length > 0 && <FaultsCard faults={faults} isOfOneSigner />
  return explorerPage(
    { cluster, title: `Signer ${index}`, isLive: true, actions },
    <>
      <div class="row title">
        <h1>Signer {index}</h1>
        {isEvicted && (
          <span id="evicted">
            <Badge tone="faint">evicted in epoch {evictedIn}</Badge>
          </span>
        )}
        {signer && <Badge tone={signer.tone}>{signer.condition}</Badge>}
      </div>
      {signer && <Figures signer={signer} />}
      {proofs}
      <div class="pair">
        <Card id="signer" title="Identity">
          <Facts
            of={{
              name,
              state: stateName(state ?? 'silent'),
              'attack strategy': signer?.lie,
              address: signer && <code>{signer.url}</code>,
              version: signer?.version,
              region: region || undefined,
              links: signer?.links && `to ${signer.links.length} of ${n - 1} other signers`,
              'public key': <Id id={publicKey} copy="public key" />,
              'link key': <Id id={linkKey} copy="link key" />,
            }}
          />
        </Card>
        {!isEvicted && (
          <Card
            id="participation"
            title="Participation"
            aside={votes && <small>{`Recent votes: ${votes.given} cast, ${votes.missed} missed`}</small>}
          >
            {times.length > 0 && <Table head={['from arrival until', 'p50', 'p95', 'p99']} rows={times} />}
            {seen.length > 0 && (
              <Table head={['latest certificates of', 'include it', 'missing in a row']} rows={groupEqualRows(seen)} />
            )}
            <small>A certificate needs only a quorum, so a correct signer may be missing from some.</small>
          </Card>
        )}
      </div>
      {faults.asked.length === 0 ? (
        <Notice tone="bad">No node is responding.</Notice>
      ) : (
        !proofs && <FaultsCard faults={faults} isOfOneSigner />
      )}
    </>,
  )
}

function Figures({
  signer: { uptimeMs, storeBytes, limits, clockSkewMs: skewMs, executed },
}: {
  signer: SignerHealth
}) {
  const disk = limits?.find(({ name }) => name === 'disk-space')
  const skew =
    skewMs === null ? null : Math.abs(skewMs) < SKEW_WARNING_MS ? `${Math.round(skewMs)} ms` : skewText(skewMs)
  return (
    <Card class="figures">
      <Stats
        of={{
          Uptime: [uptimeMs === undefined ? null : roughDuration(uptimeMs / 1000)],
          'Executed batches': [executed === null ? null : USAGE_FORMATS.count(executed)],
          Store: [storeBytes === undefined ? null : USAGE_FORMATS.bytes(storeBytes)],
          'Disk in use': disk
            ? [`${Math.floor((100 * disk.used) / disk.max)} %`, `of ${USAGE_FORMATS.bytes(disk.max)}`]
            : [null],
          'Clock skew': [skew?.replace(/ of$/, '')],
        }}
      />
    </Card>
  )
}

/** Returns table rows for the nodes' reports. Nodes that report the same numbers share a row. */
function groupEqualRows(seen: SignerData['seen']): string[][] {
  const rows = new Map<string, { by: string[]; cells: string[] }>()
  for (const { by, decisions, counted, missingInARow } of seen) {
    const cells = [`${counted} of ${decisions}`, `${missingInARow}`]
    const row = rows.get(cells.join()) ?? { by: [], cells }
    row.by.push(by)
    rows.set(cells.join(), row)
  }
  return [...rows.values()].map(({ by, cells }) => [by.length > 3 ? `${by.length} nodes` : by.join(', '), ...cells])
}
