// runs in CI
// time limit: 400 s
/** `cluster status` on real processes that stall or lie, and the lock of a reconfiguration. */
import { readFileSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { ClusterStatus } from '../../../../src/lib/tools/cluster/status/collect-status.js'
import { until } from '../../../until.js'
import { withCounters } from '../reconfiguration/counter-cluster.js'
import { bench } from '../reconfiguration-fixture.js'

const LIMIT_MS = 120_000

test('a cluster whose signers are all ready is stalled until the withheld votes arrive', () =>
  withCounters('withheld', async (cluster) => {
    const status = () => bench.musig(['cluster', 'status', '--cluster', cluster.name])
    const { signers } = await cluster.musig<ClusterStatus>('cluster', 'up', '-n', '3', '--byzantine', '2:silent')
    const { txId } = await cluster.client.submit(await cluster.transaction('k'), { to: 0, wait: 'none' })
    await until('the stall is reported', async () => (await status()).stdout.startsWith('Stalled'), LIMIT_MS, 1000)
    const { code, stdout } = await status()
    assert.is(code, 1)
    assert.match(stdout, new RegExp(`${txId.slice(0, 16)} has waited \\d+ s for a quorum to decide its batch`))
    assert.match(await (await fetch(`${signers[0]?.url}/metrics`)).text(), /musig_overdue\{self="0"\} 1/)
    assert.is((await fetch(`${signers[0]?.url}/healthz`)).status, 200)
    await cluster.musig('cluster', 'down')
    await cluster.musig('cluster', 'up', '--byzantine', 'none')
    await cluster.client.wait(txId, { timeoutMs: 60_000 })
    assert.is((await status()).code, 0)
  }))

test('an upgrade releases the lock when it is interrupted, and when its signers die', () =>
  withCounters('interrupted', async (cluster) => {
    const apply = 'export const apply = ({ deps }, state) => (state.set(deps[0], 1), { ok: true, result: null })\n'
    const gate = bench.file('gate', 'closed')
    const waiting = `import { readFileSync } from 'node:fs'
      ${apply}
      export function migrate(key, value) {
        while (readFileSync(${JSON.stringify(gate)}, 'utf8') !== 'open') Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 50)
        return [[key, value]]
      }`
    const { signers } = await cluster.musig<ClusterStatus>(
      'cluster',
      'up',
      '-n',
      '1',
      '--allow-unsandboxed',
      '--machine',
      bench.file('1.mjs', apply),
    )
    await cluster.count('k')
    const args = ['machine', 'upgrade', '--allow-unsandboxed', bench.file('2.mjs', waiting), '--cluster', cluster.name]
    // The limit is shorter than that of the migration, which never ends by itself.
    const stopped = await bench.process(args, { stopAt: /Rehearsing/, stopAfterMs: 2000, limitMs: 50_000 })
    assert.match(stopped.stderr, /^Stopped\.$/m)
    const upgrade = bench.process([...args, '--skip-rehearsal', '--json'], { limitMs: LIMIT_MS })
    const epochs = () => JSON.parse(readFileSync(cluster.path('cluster.json'), 'utf8')).epochs
    await until('the upgrade is ordered', () => epochs().length > 0, LIMIT_MS)
    for (const { pid } of signers) if (pid) process.kill(pid, 'SIGKILL')
    assert.match((await upgrade).stdout, /signers stopped during the reconfiguration: 0 run/)
    bench.file('gate', 'open')
    await cluster.musig('cluster', 'up')
    await cluster.count('k')
  }))

test.run()
