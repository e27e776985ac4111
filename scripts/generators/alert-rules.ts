/**
 * Writes templates/alerts.yml: the Prometheus alert rules, with one alert for each limit about
 * which a node warns. Also writes their table in docs/reference/metrics.md. A test fails when either
 * is stale.
 *
 *   node --import tsx scripts/generators/alert-rules.ts
 */
import { writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { stringify } from 'yaml'
import { SKEW_WARNING_MS } from '../../src/lib/base/time.js'
import { LIMIT_RULES, type LimitRule } from '../../src/lib/node/process/capacity-limit-warnings.js'
import { type ReferenceTable, writeTables } from './reference-table.js'

const HEADER = `# Prometheus alert rules for musig. List this file under rule_files in prometheus.yml.
# docs/operating/monitoring.md explains the alerts. scripts/generators/alert-rules.ts generates it.
`

const NODE = 'Node {{ $labels.self }} at {{ $labels.instance }}'
const VALUES: Record<LimitRule['unit'], string> = {
  bytes: '{{ $value | humanize1024 }}B',
  milliseconds: '{{ $value }} ms',
  count: '{{ $value | humanize }}',
  seconds: '{{ $value | humanizeDuration }}',
}

const DISK = '{limit="disk-space"}'
const ENOUGH_SIGNERS = 'quantile by (job) (0.5, max by (job, instance) (musig_stall_threshold_signers))'

/** A rule in the format of Prometheus. */
interface Rule {
  alert: string
  expr: string
  for?: string
  labels: { severity: 'warning' | 'critical' }
  annotations: { summary: string; description: string }
}

/** A rule with its condition in words for the reference. */
interface Alert extends Rule {
  condition: string
}

/** The alerts that do not follow from a node's own warnings. */
const OTHER_ALERTS: Alert[] = [
  {
    alert: 'MusigDiskFillsSoon',
    condition: 'The trend of the last six hours predicts a full disk within two days.',
    // The last condition excludes a new node, whose first minutes say little about the trend.
    expr: `musig_limit_max${DISK} - musig_limit_used${DISK} and predict_linear(musig_limit_used${DISK}[6h], 2 * 86400) > musig_limit_max${DISK} and musig_limit_used${DISK} offset 1h`,
    for: '1h',
    labels: { severity: 'critical' },
    annotations: {
      summary: `${NODE}: the disk of the store has ${VALUES.bytes} left, and will be full within two days`,
      description: LIMIT_RULES['disk-space'].advice,
    },
  },
  {
    alert: 'MusigMachineHalted',
    condition: 'A signer or peer is [halted](../operating/runbook.md#a-node-is-halted).',
    expr: 'musig_machine_halted == 1',
    for: '1m',
    labels: { severity: 'critical' },
    annotations: {
      summary: `${NODE}: execution has stopped at a fatal transaction, or waits for the file of an upgrade`,
      description:
        'musig cluster status names the cause; after a fatal transaction, fix the state machine and run musig machine repair FILE',
    },
  },
  {
    alert: 'MusigTimerFailed',
    condition: 'A [timer has failed](../building/timers.md#when-a-timer-fails) in the last hour.',
    // A timer can fail before the first scrape, so that the counter is never seen to rise.
    expr: 'increase(musig_timer_failures_total[1h]) > 0 or (musig_timer_failures_total > 0 unless last_over_time(musig_timer_failures_total[1d] offset 1h))',
    labels: { severity: 'critical' },
    annotations: {
      summary: `${NODE}: a timer has failed, and will not fire again`,
      description: 'the log names each failed timer; correct the application, and set these timers again',
    },
  },
  {
    alert: 'MusigTimerOverdue',
    condition: 'The next timer to fire is more than a minute late.',
    expr: 'musig_timer_overdue_seconds > 60',
    for: '5m',
    labels: { severity: 'warning' },
    annotations: {
      summary: `${NODE}: a timer is overdue by {{ $value | humanizeDuration }}`,
      description: 'musig cluster status names the timer, and says whether the application can fire it',
    },
  },
  {
    alert: 'MusigDiverged',
    condition: 'A signer or peer has [diverged](../operating/runbook.md#a-node-has-diverged).',
    expr: 'musig_diverged == 1',
    for: '1m',
    labels: { severity: 'critical' },
    annotations: {
      summary: `${NODE}: its results differ from those that a majority of the signers has certified`,
      description: 'musig cluster status names the transaction; fix the cause, and then rebuild the state of this node',
    },
  },
  {
    alert: 'MusigClockSkew',
    condition: 'A signer’s [clock](../operating/runbook.md#a-clock-is-wrong) is a second or more from cluster time.',
    expr: `abs(musig_clock_skew_seconds) >= ${SKEW_WARNING_MS / 1000}`,
    for: '5m',
    labels: { severity: 'warning' },
    annotations: {
      summary: `${NODE}: the signer’s clock is ${VALUES.seconds} from cluster time`,
      description: 'synchronize the clock of its host with NTP',
    },
  },
  {
    alert: 'MusigUntimelyBatches',
    condition: 'Batches of one signer keep missing the [time bound](../operating/sizing.md#the-time-bound).',
    expr: 'increase(musig_untimely_batches_total[5m]) > 0',
    for: '15m',
    labels: { severity: 'warning' },
    annotations: {
      summary: `${NODE}: batches of signer {{ $labels.root }} keep missing the time bound`,
      description: 'check that signer’s links and load, and the clocks in musig cluster status',
    },
  },
  {
    alert: 'MusigSignerNotReady',
    condition: 'A running signer is unable to commit.',
    expr: 'musig_ready == 0',
    for: '5m',
    labels: { severity: 'critical' },
    annotations: {
      summary: `${NODE}: the signer cannot commit transactions`,
      description: 'musig cluster status shows the reason',
    },
  },
  {
    alert: 'MusigNodeDown',
    condition: 'A signer or peer does not respond to Prometheus.',
    // The rules do not know the name of the scrape job, so a node is recognized by one of its
    // metrics. Once that metric is too old, the alert itself identifies the node.
    expr: 'up == 0 and on (job, instance) (last_over_time(musig_diverged[1h]) or last_over_time(ALERTS{alertname="MusigNodeDown"}[1h]))',
    for: '5m',
    labels: { severity: 'critical' },
    annotations: {
      summary: 'The node at {{ $labels.instance }} does not respond to Prometheus',
      description:
        'musig cluster status shows whether it runs; if it does, check the token and the certificate of the scrape job',
    },
  },
  {
    alert: 'MusigStalled',
    condition:
      'The cluster is [stalled](../operating/runbook.md#the-cluster-is-stalled). The job must scrape enough signers to confirm that.',
    // Each target counts once, whatever series it exports, and the threshold is their median.
    expr: `count by (job) (max by (job, instance) (musig_overdue) == 1) >= ${ENOUGH_SIGNERS}`,
    for: '1m',
    labels: { severity: 'critical' },
    annotations: {
      summary:
        'The cluster of the job {{ $labels.job }} is stalled: accepted work has waited too long at {{ $value }} signers',
      description: 'musig cluster status shows what waits for whom, and what to do',
    },
  },
  {
    alert: 'MusigNoSpareSigner',
    condition: 'Most signers see no [margin to the quorum](../operating/faults.md#the-margin-to-the-quorum).',
    expr: 'quantile by (job) (0.5, max by (job, instance) (musig_spare_signers)) <= 0',
    for: '15m',
    labels: { severity: 'warning' },
    annotations: {
      summary: 'The cluster of the job {{ $labels.job }} cannot afford to lose another signer',
      description: 'musig cluster status names the signers that are absent or in doubt; stop no other signer',
    },
  },
  {
    alert: 'MusigRecentStall',
    condition: 'Enough signers have seen a stall in the last 30 minutes.',
    // The backstop ends most stalls before MusigStalled fires, but their cause remains.
    expr: `count by (job) (max by (job, instance) (increase(musig_stalls_total[30m])) > 0) >= ${ENOUGH_SIGNERS}`,
    labels: { severity: 'warning' },
    annotations: {
      summary: 'The cluster of the job {{ $labels.job }} has stalled in the last 30 minutes, although it had a quorum',
      description: 'musig inspect faults shows whether a signer is suspected, and why',
    },
  },
  {
    alert: 'MusigCostlyBatches',
    condition: 'Enough signers [hold back](../operating/runbook.md#a-signer-is-held-back) one root signer’s batches.',
    expr: `count by (job, root) (max by (job, instance, root) (musig_root_held_back) == 1) >= on (job) group_left () ${ENOUGH_SIGNERS}`,
    for: '1m',
    labels: { severity: 'warning' },
    annotations: {
      summary: 'The cluster of the job {{ $labels.job }} holds back batches that are slow or large',
      description: 'a faulty signer, a client or a small machine can cause that; musig inspect faults shows the costs',
    },
  },
  {
    alert: 'MusigOrderSkipped',
    condition:
      'A signer needs [a signer that it should ignore](../operating/faults.md#shutting-a-signer-out) for a quorum.',
    expr: 'musig_skipped_orders > 0',
    for: '1m',
    labels: { severity: 'warning' },
    annotations: {
      summary: `${NODE}: the signer skips an order to ignore another, because it has no quorum without it`,
      description: 'musig cluster status shows the order and the missing signers',
    },
  },
  {
    alert: 'MusigNoProgress',
    condition: 'A signer has undecided batches, and has executed none in the last five minutes.',
    // `unless` also covers a signer that has executed nothing since its start, and has no counter.
    expr: 'musig_undecided_batches > 0 unless on (job, instance) rate(musig_batches_total[5m]) > 0',
    for: '5m',
    labels: { severity: 'critical' },
    annotations: {
      summary: `${NODE}: the signer has ${VALUES.count} undecided batches, and executes none`,
      description: 'musig cluster status shows missing signers, and musig tx why ID what a transaction waits for',
    },
  },
  {
    alert: 'MusigFaultySigner',
    condition:
      'A signer has [evidence](../operating/faults.md) against a current signer. The alert ends with the eviction. If the job has only peers, it ends when the reporting node restarts.',
    // Peers and earlier releases have only the counter, which also covers evicted signers.
    expr: 'musig_faulty_signers > 0 or (musig_evidence_total > 0 unless on (job) musig_faulty_signers)',
    labels: { severity: 'critical' },
    annotations: {
      summary: `${NODE}: the node has evidence that a signer violated the protocol`,
      description: 'musig inspect faults names the signer; evict or replace it',
    },
  },
  {
    alert: 'MusigPeerBehind',
    condition: 'A peer is more than 30 seconds behind, or has never caught up.',
    // `unless` also covers NaN, the value of a peer that has never caught up.
    expr: 'musig_behind_seconds unless musig_behind_seconds <= 30',
    for: '10m',
    labels: { severity: 'warning' },
    annotations: {
      summary: `${NODE}: the peer does not catch up with the signers`,
      description: 'its reads are stale; check its links and its load in musig cluster status',
    },
  },
  {
    alert: 'MusigSinkNotReady',
    condition: 'No node delivers to the [sink](../building/data.md#sinks) of that name.',
    // A node that stands by while another one writes to the same sink is not ready either.
    // Each writer of a history has its own copy, so none of them stands by.
    expr: 'musig_sink_ready == 0 unless on (job, sink) musig_sink_ready{sink!~"history.*"} == 1',
    for: '10m',
    labels: { severity: 'warning' },
    annotations: {
      summary: `${NODE}: the sink {{ $labels.sink }} receives no transactions`,
      description: 'musig cluster status shows its last error; the store grows until the sink is repaired or removed',
    },
  },
  {
    alert: 'MusigProofsUnavailable',
    condition: 'Most requests for a [proof](../api.md#when-a-node-has-no-proof) at a node get none.',
    expr: 'rate(musig_proofs_unavailable_total[5m]) > rate(musig_proofs_total[5m])',
    for: '15m',
    labels: { severity: 'warning' },
    annotations: {
      summary: `${NODE}: most requests for a proof get none`,
      description:
        'check that a majority of the signers runs a release with proofs, and that the state machine is deterministic',
    },
  },
]

/** Returns the name of a limit's alert, such as `MusigDiskSpace`. */
export function alertNameOf(limit: string): string {
  return `Musig${limit.replace(/(?:^|-)(\w)/g, (_, letter: string) => letter.toUpperCase())}`
}

function limitAlerts(): Rule[] {
  return Object.entries<LimitRule>(LIMIT_RULES).map(([limit, rule]) => ({
    alert: alertNameOf(limit),
    expr: `musig_limit_used{limit="${limit}"} >= musig_limit_warning_threshold{limit="${limit}"}`,
    for: '5m',
    labels: { severity: 'warning' },
    annotations: {
      summary: `${NODE}: ${rule.describe(VALUES[rule.unit], '{{ $labels.subject }}')}`,
      description: rule.advice,
    },
  }))
}

/** Returns the text of templates/alerts.yml. */
export function alertRules(): string {
  const rules = [...limitAlerts(), ...OTHER_ALERTS.map(({ condition: _, ...rule }) => rule)]
  return HEADER + stringify({ groups: [{ name: 'musig', rules }] }, { lineWidth: 0 })
}

/** Returns the reference's table. One sentence above it describes the alerts of all limits. */
export function alertTable(): ReferenceTable {
  const rows = OTHER_ALERTS.map((one) => [
    `\`${one.alert}\``,
    one.labels.severity,
    one.condition,
    one.for ?? 'at once',
  ]).sort(([a = ''], [b = '']) => (a < b ? -1 : 1))
  return {
    page: 'reference/metrics.md',
    name: 'alerts',
    header: ['Alert', 'Severity', 'Condition', 'Fires after'],
    rows,
  }
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  writeFileSync(new URL('../../templates/alerts.yml', import.meta.url), alertRules())
  writeTables([alertTable()])
}
