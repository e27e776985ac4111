/**
 * Writes templates/grafana-dashboard.json. A test fails when the file is stale.
 *
 *   node --import tsx scripts/generators/grafana-dashboard.ts
 */
import { writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import type { LIMIT_RULES } from '../../src/lib/node/process/capacity-limit-warnings.js'

/** Selects the whole cluster, and (below) the nodes that the viewer has chosen. */
const CLUSTER = '{job="$job"}'
const NODES = '{job="$job", instance=~"$instance"}'
const NODE = '{{self}} ({{instance}})'
const DATA_SOURCE = { type: 'prometheus', uid: '$datasource' }
/** The width of Grafana's grid. */
const COLUMNS = 24

/** A rate for each chosen node. */
const rate = (metric: string) => `rate(${metric}${NODES}[$__rate_interval])`
/** Every node executes every transaction, so a sum over the nodes would count each many times. */
const clusterRate = (metric: string, label: string) => `max by (${label}) (${rate(metric)})`
const quantile = (share: number, histogram: string, labels = 'le') =>
  `histogram_quantile(${share}, sum by (${labels}) (${rate(`${histogram}_bucket`)}))`
/** Counts series. The result is 0 only while some node is scraped, and has no value otherwise. */
const countOf = (series: string) => `count(${series}) or 0 * count(musig_diverged${CLUSTER})`

interface Panel {
  type: 'stat' | 'timeseries'
  title: string
  description: string
  /** The expression of each series, by its legend. */
  queries: Record<string, string>
  fieldConfig: { defaults: object; overrides: [] }
  options: object
}

/** A number that is green at 0, and has the colour `alarm` from 1 on. */
function counter(title: string, description: string, expr: string, alarm: 'red' | 'orange'): Panel {
  const steps = [
    { color: 'text', value: null },
    { color: 'green', value: 0 },
    { color: alarm, value: 1 },
  ]
  return {
    type: 'stat',
    title,
    description,
    queries: { [title]: expr },
    fieldConfig: { defaults: { decimals: 0, thresholds: { mode: 'absolute', steps } }, overrides: [] },
    options: { colorMode: 'value', graphMode: 'none', reduceOptions: { calcs: ['lastNotNull'] } },
  }
}

function chart(title: string, description: string, unit: string, queries: Record<string, string>): Panel {
  return {
    type: 'timeseries',
    title,
    description,
    queries,
    fieldConfig: {
      defaults: { unit, custom: { fillOpacity: 10, showPoints: 'never', axisSoftMin: 0 } },
      overrides: [],
    },
    options: { legend: { displayMode: 'list', placement: 'bottom' }, tooltip: { mode: 'multi', sort: 'desc' } },
  }
}

/** Each node's usage of a limit, below the lowest limit and warning threshold among the nodes. */
function limitChart(title: string, description: string, limit: keyof typeof LIMIT_RULES): Panel {
  const selector = NODES.replace('}', `, limit="${limit}"}`)
  return chart(title, description, 'short', {
    [NODE]: `musig_limit_used${selector}`,
    warning: `min(musig_limit_warning_threshold${selector})`,
    limit: `min(musig_limit_max${selector})`,
  })
}

const SECTIONS: Record<string, Panel[]> = {
  'Health of the whole cluster': [
    counter('Nodes down', 'Targets of the job that do not respond.', `count(up${CLUSTER}) - sum(up${CLUSTER})`, 'red'),
    counter('Signers not ready', 'Running signers that cannot commit.', countOf(`musig_ready${CLUSTER} == 0`), 'red'),
    counter(
      'Nodes halted',
      'Nodes that have stopped executing until an operator acts.',
      countOf(`musig_machine_halted${CLUSTER} == 1`),
      'red',
    ),
    counter(
      'Nodes diverged',
      'Nodes whose results differ from certified ones.',
      countOf(`musig_diverged${CLUSTER} == 1`),
      'red',
    ),
    counter(
      'Nodes with evidence',
      'Signers that have proof against a current signer. musig inspect faults names it.',
      countOf(
        `(musig_faulty_signers${CLUSTER} or on (job) sum by (job, instance) (musig_evidence_total${CLUSTER})) > 0`,
      ),
      'red',
    ),
    counter(
      'Limit warnings',
      'Limits about which at least one node warns.',
      countOf(`count by (limit) (musig_limit_used${CLUSTER} >= musig_limit_warning_threshold${CLUSTER})`),
      'orange',
    ),
  ],
  Transactions: [
    chart('Transactions', 'Executed transactions. A refused one was ordered, but failed.', 'ops', {
      '{{result}}': clusterRate('musig_transactions_total', 'result'),
    }),
    chart('Latency', 'From the submission to a signer until that signer executes. Empty without traffic.', 's', {
      p50: quantile(0.5, 'musig_latency_seconds'),
      p95: quantile(0.95, 'musig_latency_seconds'),
      p99: quantile(0.99, 'musig_latency_seconds'),
    }),
    chart('Batches', 'Executed batches. The slow path follows from conflicts or faults.', 'ops', {
      '{{path}} path': clusterRate('musig_batches_total', 'path'),
    }),
    chart('Waiting transactions', 'Submitted to the signer, and not yet executed.', 'short', {
      [NODE]: `musig_waiting_transactions${NODES}`,
    }),
    chart('Oldest wait', 'How long accepted work has waited. It keeps growing in a stalled cluster.', 's', {
      [NODE]: `musig_oldest_wait_seconds${NODES}`,
    }),
    chart('Undecided batches', 'Stays near 0 while a quorum is available.', 'short', {
      [NODE]: `musig_undecided_batches${NODES}`,
    }),
    chart('Execution lag', 'Ordered batches whose execution has not finished.', 'short', {
      [NODE]: `musig_execution_lag_batches${NODES}`,
    }),
  ],
  'Signers and links': [
    chart('Ready signers', '1 while the signer can commit. A gap means that it was down.', 'short', {
      [NODE]: `musig_ready${NODES}`,
    }),
    chart('Connected signers', 'The other signers to which the node has a link.', 'short', {
      [NODE]: `musig_connected_signers${NODES}`,
    }),
    chart('Suspicions', 'How often nodes saw a signer respond late or with invalid data. This is no proof.', 'ops', {
      'against signer {{suspect}}': `sum by (suspect) (${rate('musig_suspicions_total')})`,
    }),
    chart('Clock skew', 'How far the signer’s clock is ahead of cluster time.', 's', {
      [NODE]: `musig_clock_skew_seconds${NODES}`,
    }),
    chart('Bytes sent', 'Traffic on the links between nodes.', 'Bps', { [NODE]: rate('musig_link_sent_bytes_total') }),
    chart('Dropped messages', 'Outgoing messages that were not sent.', 'ops', {
      'no link': `sum(${rate('musig_link_dropped_unconnected_total')})`,
      'full queue': `sum(${rate('musig_link_dropped_full_total')})`,
    }),
  ],
  'Open pages': [
    limitChart(
      'Watchers',
      'The connections for live rows and lists. At the limit, further ones are refused.',
      'watchers',
    ),
    limitChart(
      'Pushed pages',
      'The different pages of live lists. The limit is lower while the pages are large.',
      'pushed-pages',
    ),
  ],
  Resources: [
    chart('Limits', 'The highest usage of each limit among the nodes.', 'percentunit', {
      '{{limit}}': `max by (limit) (musig_limit_used${NODES} / musig_limit_max${NODES})`,
    }),
    chart('Disk writes', 'The 99th percentile of the duration of a durable write.', 's', {
      [NODE]: quantile(0.99, 'musig_store_append_seconds', 'le, self, instance'),
    }),
    chart(
      'State machine',
      'The share of time spent in the state machine. Several workers can exceed 100%.',
      'percentunit',
      {
        [NODE]: rate('musig_machine_apply_seconds_sum'),
      },
    ),
    chart('Processor', '100% is one core. Of the signers in one process, only the first reports it.', 'percentunit', {
      [NODE]: rate('process_cpu_seconds_total'),
    }),
    chart('Memory', 'The resident memory of the process.', 'bytes', {
      [NODE]: `process_resident_memory_bytes${NODES}`,
    }),
    chart('Event loop lag', 'The 99th percentile of the delay in the process’s main thread.', 's', {
      [NODE]: `nodejs_eventloop_lag_p99_seconds${NODES}`,
    }),
  ],
  'Peers, sinks and proofs': [
    chart('Peers behind', 'The time since the peer was last caught up.', 's', {
      [NODE]: `musig_behind_seconds${NODES}`,
    }),
    chart('Sinks behind', 'Executed transactions that the sink lacks.', 'short', {
      [`{{sink}} at ${NODE}`]: `musig_sink_behind${NODES}`,
    }),
    chart('Proofs', 'Proofs that clients have requested.', 'ops', {
      obtained: `sum(${rate('musig_proofs_total')})`,
      unavailable: `sum(${rate('musig_proofs_unavailable_total')})`,
    }),
  ],
}

/** Lays the sections out on the grid, each under a row with its title. */
function layOut(): object[] {
  const placed: object[] = []
  let top = 0
  for (const [title, panels] of Object.entries(SECTIONS)) {
    placed.push({ type: 'row', title, collapsed: false, panels: [], gridPos: { x: 0, y: top++, w: COLUMNS, h: 1 } })
    const [w, h] = panels[0]?.type === 'stat' ? [4, 4] : [8, 8]
    for (const [i, { queries, ...panel }] of panels.entries()) {
      const instant = panel.type === 'stat'
      const targets = Object.entries(queries).map(([legendFormat, expr], k) => {
        return { refId: 'ABC'[k], datasource: DATA_SOURCE, expr, legendFormat, instant, range: !instant }
      })
      const gridPos = { x: (i * w) % COLUMNS, y: top + h * Math.floor((i * w) / COLUMNS), w, h }
      placed.push({ ...panel, datasource: DATA_SOURCE, gridPos, targets })
    }
    top += h * Math.ceil((panels.length * w) / COLUMNS)
  }
  return placed.map((panel, i) => ({ id: i + 1, ...panel }))
}

/** A drop-down list of the values of a label, which Grafana refreshes with the time range. */
function labelVariable(name: string, label: string, series: string): object {
  return {
    type: 'query',
    name,
    label,
    datasource: DATA_SOURCE,
    query: `label_values(${series}, ${name})`,
    refresh: 2,
    sort: 1,
  }
}

/** Returns the text of templates/grafana-dashboard.json. */
export function grafanaDashboard(): string {
  const everyNode = { multi: true, includeAll: true, allValue: '.*', current: { text: 'All', value: '$__all' } }
  const dashboard = {
    uid: 'musig',
    title: 'musig',
    description: 'The signers and peers of one musig cluster. docs/operating/monitoring.md explains the panels.',
    tags: ['musig'],
    schemaVersion: 39,
    graphTooltip: 1,
    refresh: '30s',
    time: { from: 'now-1h', to: 'now' },
    templating: {
      list: [
        { type: 'datasource', name: 'datasource', label: 'Data source', query: 'prometheus' },
        labelVariable('job', 'Cluster (job)', 'musig_diverged'),
        { ...labelVariable('instance', 'Nodes', `musig_diverged${CLUSTER}`), ...everyNode },
      ],
    },
    panels: layOut(),
  }
  return `${JSON.stringify(dashboard, null, 2)}\n`
}

if (process.argv[1] === fileURLToPath(import.meta.url))
  writeFileSync(new URL('../../templates/grafana-dashboard.json', import.meta.url), grafanaDashboard())
