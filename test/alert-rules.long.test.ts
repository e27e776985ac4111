/** Prometheus accepts the shipped alert rules, and they fire exactly when they should. */
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { alertNameOf } from '../scripts/generators/alert-rules.js'
import { LIMIT_RULES } from '../src/lib/node/process/capacity-limit-warnings.js'
import { skipped } from './skip.js'

const RULES = fileURLToPath(new URL('../templates/alerts.yml', import.meta.url))
const GIB = 2 ** 30
const NODE = { instance: 'a.example:443', self: '2' }

function promtool(...args: string[]): void {
  const { status, stdout, stderr } = spawnSync('promtool', args, { encoding: 'utf8' })
  assert.is(status, 0, stdout + stderr)
}

/** Runs one test in the format of `promtool test rules`. */
function testRules(content: object): void {
  const folder = mkdtempSync(join(tmpdir(), 'musig-alerts-'))
  try {
    const file = join(folder, 'test.json')
    writeFileSync(file, JSON.stringify({ rule_files: [RULES], tests: [{ interval: '1m', ...content }] }))
    promtool('test', 'rules', file)
  } finally {
    rmSync(folder, { recursive: true })
  }
}

/** One series for each metric. `values` holds samples in promtool's notation, by metric name. */
function series(labels: Record<string, string>, values: Record<string, string>): object[] {
  const selector = Object.entries({ ...NODE, ...labels }).map(([name, value]) => `${name}="${value}"`)
  return Object.entries(values).map(([name, samples]) => ({ series: `${name}{${selector}}`, values: samples }))
}

/** Expects exactly these alerts to fire at a time. */
function firing(time: string, ...names: string[]): object {
  const samples = names.map((name) => ({ labels: `{alertname="${name}"}`, value: 1 }))
  return { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: time, exp_samples: samples }
}

if (spawnSync('promtool', ['--version']).error) skipped(6, 'there is no promtool on this machine (Debian: prometheus)')
else {
  test('the rules are valid', () => promtool('check', 'rules', RULES))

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

  test('a disk that fills within two days is reported, and one that fills slowly is not', () => {
    const growing = (bytesPerMinute: number) =>
      series({ limit: 'disk-space' }, { musig_limit_used: `0+${bytesPerMinute}x200`, musig_limit_max: `${GIB}x200` })
    testRules({ input_series: growing(500_000), promql_expr_test: [firing('90m'), firing('3h', 'MusigDiskFillsSoon')] })
    testRules({ input_series: growing(100_000), promql_expr_test: [firing('3h')] })
  })

  test('a clock that stays wrong is reported, and so are batches that stay untimely', () => {
    const values = { musig_clock_skew_seconds: '0.9x9 -2x9 0x20', musig_untimely_batches_total: '0 1x18 2+1x20' }
    testRules({
      input_series: series({}, values),
      promql_expr_test: [firing('9m'), firing('17m', 'MusigClockSkew'), firing('38m', 'MusigUntimelyBatches')],
    })
  })

  test('a signer that is not ready is reported, unless it only restarts', () => {
    testRules({
      input_series: series({}, { musig_ready: '0x2 1x6 0x9' }),
      promql_expr_test: [firing('2m'), firing('9m'), firing('16m', 'MusigSignerNotReady')],
    })
  })
}

test.run()
