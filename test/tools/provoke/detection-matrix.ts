/**
 * Repeats the table in docs/simulator.md, *What is found*: for each strategy, `musig cluster provoke`
 * and `musig inspect faults` name the planted signers and no others, although the cluster's folder
 * no longer lists them. `MUSIG_MATRIX_STRATEGIES` (comma-separated) selects some rows.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { FaultsData } from '../../../src/lib/inspect/faults/merge-fault-reports.js'
import { GROUP_ATTACKS } from '../../../src/lib/protocol/attacks/attack-catalog.js'
import { LiveCluster } from '../../commands/live-cluster.js'
import { jsonOf } from '../../commands/musig.js'
import { documentedFindings } from '../cluster/documented-findings.js'

interface Column {
  n: 31 | 7
  flags: readonly string[]
  /** The planted signer, and the planted signers of an attack that takes a group. */
  signer: number
  group: readonly number[]
  /** Further flags of `cluster up` for single strategies. */
  flagsFor?: Readonly<Record<string, readonly string[]>>
}

const STRATEGIES = process.env['MUSIG_MATRIX_STRATEGIES']?.split(',')

async function faultsAfterProvoking(flags: readonly string[]): Promise<FaultsData> {
  const cluster = new LiveCluster()
  try {
    const up = await cluster.process(['cluster', 'up', ...flags], { limitMs: 200_000 })
    assert.is(up.code, 0, up.stdout + up.stderr)
    const file = join(cluster.home, 'clusters', 'default', 'cluster.json')
    writeFileSync(file, JSON.stringify({ ...JSON.parse(readFileSync(file, 'utf8')), liars: [] }))
    const provoked = await cluster.process(['cluster', 'provoke', '--seconds', '240'], { limitMs: 300_000 })
    assert.is(provoked.code, 0, provoked.stdout + provoked.stderr)
    return jsonOf(await cluster.process(['inspect', 'faults', '--json'])) as unknown as FaultsData
  } finally {
    await cluster.end()
  }
}

/** Adds a test for each row of one column of the table. */
export function testFindings({ n, flags, signer, group, flagsFor = {} }: Column): void {
  for (const [strategy, finding] of [['none', 'nothing'], ...documentedFindings(n)] as const) {
    if (STRATEGIES && !STRATEGIES.includes(strategy)) continue
    test(`${n} signers, ${strategy}: ${finding}`, async () => {
      const planted: readonly number[] = strategy === 'none' ? [] : GROUP_ATTACKS.includes(strategy) ? group : [signer]
      const byzantine = planted.length === 0 ? [] : ['--byzantine', `${planted[0]}-${planted.at(-1)}:${strategy}`]
      const allFlags = ['-n', String(n), ...flags, ...(flagsFor[strategy] ?? []), ...byzantine]
      const { evidence, suspicion, coverage } = await faultsAfterProvoking(allFlags)
      const proved = evidence.flatMap(({ signers }) => signers)
      const suspected = suspicion.filter(({ isDismissed }) => !isDismissed)
      const honest = [...proved.map((one) => ({ signer: one, reason: 'a proof' })), ...suspected]
        .filter((one) => !planted.includes(one.signer))
        .map((one) => `signer ${one.signer}: ${one.reason}`)
      assert.equal(honest, [], 'honest signers are named')
      if (strategy === 'none') assert.equal(coverage?.unexamined, [])
      if (finding === 'proved') assert.ok(proved.length > 0, 'there is no proof')
      if (finding === 'suspected')
        assert.ok(proved.length > 0 || suspected.some(({ kind }) => kind !== 'silent'), 'it is missed')
    })
  }
}
