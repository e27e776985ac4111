/** Prometheus accepts the shipped alert rules, and they fire exactly when they should. */
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import { alertNameOf } from '../scripts/generators/alert-rules.js'
import { LIMIT_RULES } from '../src/lib/node/process/capacity-limit-warnings.js'
import { API_LIMITS } from '../src/lib/protocol/contract/api-constants.js'
import { isLongRun, longTest } from './long-run.js'
import { promtool, promtoolOn, withoutPromtool } from './promtool.js'
import { skipped } from './skip.js'

const RULES = fileURLToPath(new URL('../templates/alerts.yml', import.meta.url))
const GIB = 2 ** 30
const NODE = { instance: 'a.example:443', self: '2' }

/** Runs one test in the format of `promtool test rules`. */
function testRules(content: object): void {
  promtoolOn('test', { rule_files: [RULES], tests: [{ interval: '1m', ...content }] })
}

/** One series for each metric. `values` holds samples in promtool's notation, by metric name. */
function series(labels: Record<string, string>, values: Record<string, string>): object[] {
  const selector = Object.entries({ ...NODE, ...labels }).map(([name, value]) => `${name}="${value}"`)
  return Object.entries(values).map(([name, samples]) => ({ series: `${name}{${selector}}`, values: samples }))
}

/** Expects exactly these alerts to fire at a time, each for one or more nodes. */
function firing(time: string, ...names: string[]): object {
  const samples = names.map((name) => ({ labels: `{alertname="${name}"}`, value: 1 }))
  return { expr: 'group by (alertname) (ALERTS{alertstate="firing"})', eval_time: time, exp_samples: samples }
}

if (withoutPromtool) skipped(isLongRun ? 16 : 9, withoutPromtool, 'promtool')
else {
  test('the rules are valid', () => promtool('check', RULES))

  test('the alert of each limit fires once its threshold has been reached for five minutes', () => {
    const limits = Object.keys(LIMIT_RULES)
    const values = { musig_limit_used: '79x9 80x9 10x9', musig_limit_warning_threshold: '80x29' }
    testRules({
      input_series: limits.flatMap((limit) => series({ limit }, values)),
      promql_expr_test: [firing('9m'), firing('14m'), firing('16m', ...limits.map(alertNameOf)), firing('21m')],
    })
  })

  test('an alert names the node, the blocker, the value and the way out', () => {
    const labels = { limit: 'pruning-blocked', subject: 'signer 4' }
    const alert = {
      exp_labels: { ...NODE, ...labels, severity: 'warning' },
      exp_annotations: {
        summary: 'Node 2 at a.example:443: signer 4 has blocked pruning for 20m 0s',
        description: LIMIT_RULES['pruning-blocked'].advice,
      },
    }
    testRules({
      input_series: series(labels, { musig_limit_used: '0+60x30', musig_limit_warning_threshold: '600x30' }),
      alert_rule_test: [{ eval_time: '20m', alertname: 'MusigPruningBlocked', exp_alerts: [alert] }],
    })
  })

  test('open pages are reported as soon as three of four signers could not serve them all', () => {
    const cases = [
      ['watchers', API_LIMITS.watchers, 'MusigWatchers'],
      ['pushed-pages', 4096, 'MusigPushedPages'],
    ] as const
    for (const [limit, max, alert] of cases) {
      // Each page uses three of the four signers.
      const [fitting, tooMany] = [max - 4, max + 4].map((pages) => (3 / 4) * pages)
      const values = {
        musig_limit_used: `${fitting}x9 ${tooMany}x9`,
        musig_limit_warning_threshold: `${LIMIT_RULES[limit].warnAt(max)}x19`,
      }
      testRules({ input_series: series({ limit }, values), promql_expr_test: [firing('9m'), firing('16m', alert)] })
    }
  })

  longTest('a disk that fills within two days is reported, and one that fills slowly is not', () => {
    const growing = (bytesPerMinute: number) =>
      series({ limit: 'disk-space' }, { musig_limit_used: `0+${bytesPerMinute}x200`, musig_limit_max: `${GIB}x200` })
    testRules({ input_series: growing(500_000), promql_expr_test: [firing('90m'), firing('3h', 'MusigDiskFillsSoon')] })
    testRules({ input_series: growing(100_000), promql_expr_test: [firing('3h')] })
  })

  longTest('a clock that stays wrong is reported, and so are batches that stay untimely', () => {
    const values = { musig_clock_skew_seconds: '0.9x9 -2x9 0x20', musig_untimely_batches_total: '0 1x18 2+1x20' }
    testRules({
      input_series: series({}, values),
      promql_expr_test: [firing('9m'), firing('17m', 'MusigClockSkew'), firing('38m', 'MusigUntimelyBatches')],
    })
  })

  longTest('a signer that is not ready is reported, unless it only restarts', () => {
    testRules({
      input_series: series({}, { musig_ready: '0x2 1x6 0x9' }),
      promql_expr_test: [firing('2m'), firing('9m'), firing('16m', 'MusigSignerNotReady')],
    })
  })

  longTest('a node is reported for as long as it is down, and a target that is no node never is', () => {
    const node = series({}, { up: '1x4 0x99 1x9', musig_diverged: '0x4 stale' })
    const other = series({ instance: 'database:9187' }, { up: '0x120' })
    testRules({
      input_series: [...node, ...other],
      promql_expr_test: [firing('9m'), firing('11m', 'MusigNodeDown'), firing('100m', 'MusigNodeDown'), firing('110m')],
    })
  })

  longTest('undecided batches are reported only while nothing is executed, even if nothing ever was', () => {
    const busy = [
      ...series({}, { musig_undecided_batches: '3x24 0x5' }),
      ...series({ path: 'fast' }, { musig_batches_total: '0+9x10 90x20' }),
      ...series({ path: 'slow' }, { musig_batches_total: '1x30' }),
    ]
    testRules({
      input_series: busy,
      promql_expr_test: [firing('14m'), firing('22m', 'MusigNoProgress'), firing('27m')],
    })
    testRules({
      input_series: series({}, { musig_undecided_batches: '1x9' }),
      promql_expr_test: [firing('6m', 'MusigNoProgress')],
    })
  })

  test('one signer can neither raise nor silence the alert of a stall', () => {
    const signer = (instance: string, overdue: string, threshold = '2x14', self = instance) =>
      series({ instance, self }, { musig_overdue: overdue, musig_stall_threshold_signers: threshold })
    testRules({
      input_series: [
        ...['a', 'b', 'c'].flatMap((self) => signer('liar', '1x4 0x9', '1x4 99x9', self)),
        ...['d', 'e'].flatMap((instance) => signer(instance, '0x4 1x4 0x4')),
      ],
      promql_expr_test: [firing('4m'), firing('8m', 'MusigStalled'), firing('12m')],
    })
  })

  test('a stall that has ended, and costly batches, need the reports of enough signers', () => {
    const signer = (instance: string, values: string) => [
      ...series({ instance }, { musig_stalls_total: values, musig_stall_threshold_signers: '2x14' }),
      ...series({ instance, root: '3' }, { musig_root_held_back: values }),
    ]
    testRules({
      input_series: [...signer('liar', '0 1x13'), ...signer('a', '0x5 1x8'), ...signer('b', '0x14')],
      promql_expr_test: [firing('4m'), firing('9m', 'MusigCostlyBatches', 'MusigRecentStall')],
    })
  })

  test('a failed timer is reported for an hour, even before the first scrape, and so is an overdue one', () => {
    testRules({
      input_series: series({}, { musig_timer_failures_total: '1x69 2x70', musig_timer_overdue_seconds: '0x124 90x15' }),
      promql_expr_test: [
        firing('1m', 'MusigTimerFailed'),
        firing('65m'),
        firing('71m', 'MusigTimerFailed'),
        firing('135m', 'MusigTimerOverdue'),
      ],
    })
  })

  test('the alert about a faulty signer ends with its eviction', () => {
    testRules({
      input_series: series({}, { musig_evidence_total: '1x9', musig_faulty_signers: '1x4 0x4' }),
      promql_expr_test: [firing('3m', 'MusigFaultySigner'), firing('6m')],
    })
  })

  test('a used-up margin to the quorum is reported, but not on the word of one signer', () => {
    const views = ['0x40', '1x19 0x20', '1x19 0x20', '1x40']
    testRules({
      input_series: views.flatMap((spare, i) => series({ instance: `s${i}` }, { musig_spare_signers: spare })),
      promql_expr_test: [firing('19m'), firing('37m', 'MusigNoSpareSigner')],
    })
  })

  test('evidence is reported at once, and a halt or a divergence after a minute', () => {
    const values = { musig_evidence_total: '_x2 1x9', musig_machine_halted: '0x3 1x9', musig_diverged: '0x5 1x9' }
    testRules({
      input_series: series({}, values),
      promql_expr_test: [
        firing('1m'),
        firing('4m', 'MusigFaultySigner'),
        firing('6m', 'MusigFaultySigner', 'MusigMachineHalted'),
        firing('7m', 'MusigFaultySigner', 'MusigMachineHalted', 'MusigDiverged'),
      ],
    })
  })

  longTest('a peer that stays behind is reported, also if it has never caught up', () => {
    testRules({
      input_series: series({}, { musig_behind_seconds: `${'NaN '.repeat(13)}20x14 60+60x14` }),
      promql_expr_test: [firing('12m', 'MusigPeerBehind'), firing('27m'), firing('40m', 'MusigPeerBehind')],
    })
  })

  longTest('a sink is reported only if no node writes to it, and proofs only if most are missing', () => {
    testRules({
      input_series: [
        ...series({ sink: 'orders' }, { musig_sink_ready: '0x60' }),
        ...series({ sink: 'orders', instance: 'b.example:443' }, { musig_sink_ready: '1x19 0x40' }),
        ...series({}, { musig_proofs_total: '0+9x25 225x35', musig_proofs_unavailable_total: '0+1x60' }),
      ],
      promql_expr_test: [
        firing('25m'),
        firing('35m', 'MusigSinkNotReady'),
        firing('50m', 'MusigSinkNotReady', 'MusigProofsUnavailable'),
      ],
    })
  })
}

test.run()
