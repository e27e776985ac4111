/**
 * For each provable attack strategy, the commands that `cluster up --byzantine` prints lead to
 * evidence against exactly that signer. Environment variables: `MUSIG_PROVOKE_REPEATS` (default 1),
 * `MUSIG_PROVOKE_SIGNERS` (default 7) and `MUSIG_PROVOKE_STRATEGIES` (comma-separated; default all).
 */
// time limit: 3600 s
// alone
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { FaultsData } from '../../../src/lib/inspect/faults/merge-fault-reports.js'
import { PROVABLE_STRATEGIES } from '../../../src/lib/protocol/attacks/when-attacks-leave-evidence.js'
import { MACHINE_NAMES } from '../../../src/lib/protocol/machines/built-in-machines.js'
import { LiveCluster } from '../../commands/live-cluster.js'
import { jsonOf } from '../../commands/musig.js'

const REPEATS = Number(process.env['MUSIG_PROVOKE_REPEATS'] ?? 1)
const SIGNERS = Number(process.env['MUSIG_PROVOKE_SIGNERS'] ?? 7)
const STRATEGIES = process.env['MUSIG_PROVOKE_STRATEGIES']?.split(',') ?? PROVABLE_STRATEGIES
/** Two clusters run at once, because a run that forces a recovery mostly waits for a timeout. */
const CLUSTERS_AT_ONCE = 2
/** The newest state machine versions, and the earliest, which have no empty transactions. */
const MACHINES = [...MACHINE_NAMES, ...MACHINE_NAMES.map((name) => `${name}/1`)]

async function followPrintedCommands(strategy: string, signer: number, machine: string): Promise<string> {
  const cluster = new LiveCluster()
  try {
    const flags = ['-n', String(SIGNERS), '--machine', machine, '--byzantine', `${signer}:${strategy}`]
    const up = await cluster.process(['cluster', 'up', ...flags])
    const [, printed = ''] = /^Provoke .*?: (musig .*)$/m.exec(up.stdout) ?? []
    const [provoke, inspect] = printed.split(' && ').map((command) => command.split(' ').slice(1))
    assert.ok(provoke && inspect, up.stdout + up.stderr)
    const provoked = await cluster.process(provoke, { limitMs: 200_000 })
    assert.is(provoked.code, 0, provoked.stdout + provoked.stderr)
    const { evidence } = jsonOf(await cluster.process([...inspect, '--json'])) as unknown as FaultsData
    assert.equal([...new Set(evidence.flatMap(({ signers }) => signers))], [signer], 'the provably faulty signers')
    const views = (await cluster.musig(inspect)).stdout.match(/(?<=musig )inspect (order|sig|tree) \w+/g) ?? []
    assert.ok(views.length >= 3, 'the commands that show the first proof')
    for (const command of views.slice(0, 3)) {
      const { code, stdout, stderr } = await cluster.musig(command.split(' '))
      assert.is(code, 0, `${command}: ${stdout}${stderr}`)
      assert.ok(stdout.startsWith(`✗ Signer ${signer} is provably faulty: it `), stdout)
      for (const [marked] of stdout.matchAll(/(?<=✗)\d+|\d+(?= ✗ provably)/g)) assert.is(Number(marked), signer, stdout)
    }
    return `${[...new Set(evidence.map(({ kind }) => kind))].join(', ')}. ${provoked.stdout.split('\n')[0]}`
  } finally {
    await cluster.end()
  }
}

test('the printed commands lead to evidence against exactly the Byzantine signer', async () => {
  assert.ok(REPEATS >= 1, 'MUSIG_PROVOKE_REPEATS must be at least 1')
  const runs = Array.from({ length: REPEATS }, (_, repeat) =>
    STRATEGIES.map((strategy, i) => ({
      strategy,
      signer: (3 + repeat) % SIGNERS,
      machine: MACHINES[(i + repeat) % MACHINES.length] ?? '',
    })),
  ).flat()
  const [summaries, failures]: [string[], string[]] = [[], []]
  const work = async (): Promise<void> => {
    for (let run = runs.shift(); run; run = runs.shift()) {
      const name = `${run.signer}:${run.strategy} with ${run.machine}`
      await followPrintedCommands(run.strategy, run.signer, run.machine).then(
        (summary) => summaries.push(`${name}: ${summary}`),
        (error: unknown) => failures.push(`${name}: ${String(error)}`),
      )
    }
  }
  await Promise.all(Array.from({ length: CLUSTERS_AT_ONCE }, work))
  // Printed only now, because a command that runs in this process captures all output.
  console.log(summaries.join('\n'))
  assert.equal(failures, [])
})

test('twins still leave evidence after transactions without conflicts', async () => {
  const cluster = new LiveCluster()
  try {
    await cluster.process(['cluster', 'up', '-n', '7', '--pack', '7', '--byzantine', '1:twin'])
    for (const to of ['0', '2', '3', '4']) await cluster.process(['tx', 'submit', '--deps', `key${to}`, '--to', to])
    const provoked = await cluster.process(['cluster', 'provoke', '--seconds', '60'], { limitMs: 100_000 })
    assert.is(provoked.code, 0, provoked.stdout + provoked.stderr)
  } finally {
    await cluster.end()
  }
})

test.run()
