// time limit: 300 s
// runs in CI
/**
 * `musig sim run|sweep|replay`: JSON output, exit codes, traces that replay as the same run, and
 * the rejection of bad input.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { isLongRun, longTest } from '../long-run.js'
import { Bench, jsonOf } from './musig.js'

const bench = new Bench()
test.after(() => bench.remove())

test('run: prints one JSON document with the fields that scripts rely on', async () => {
  const outcome = await bench.musig(['sim', 'run', '--seed', '3', '-n', '9', '--crashes', '1', '--json'])
  assert.is(outcome.code, 0, outcome.stderr)
  const { schema, seed, n, runs, verdict, safe, live, violations, fastShare, latency, perSigner, command } =
    jsonOf(outcome)
  assert.equal([schema, seed, n, runs, verdict, safe, live, violations], [1, 3, 9, 1, 'ok', true, true, []])
  assert.type(fastShare, 'number')
  for (const [part, names] of [
    [latency, ['hops', 'ms']],
    [perSigner, ['bytes', 'signatures', 'verifications', 'messages']],
  ] as const)
    for (const name of names) assert.ok(((part as Record<string, number>)[name] ?? 0) > 0, name)
  assert.is(command, 'musig sim replay 3 -n 9 --crashes 1')
})

test('run: prints text output, and shows the random seed that it chose', async () => {
  const { code, stdout } = await bench.musig(['sim', 'run'])
  assert.is(code, 0)
  assert.match(stdout, /^ok: 5 batches executed/)
  assert.match(stdout, /\nagain: musig sim replay \d+\n$/)
  assert.match(stdout, /^ms of work +/m)
})

test('run: breaks ties as a new cluster does, unless --priority says otherwise', async () => {
  const commandOf = async (priority: string) =>
    jsonOf(await bench.musig(['sim', 'run', '--seed', '1', '--txs', '1', '--priority', priority, '--json']))['command']
  assert.is(await commandOf('epoch'), 'musig sim replay 1 --txs 1')
  assert.is(await commandOf('id'), 'musig sim replay 1 --txs 1 --priority id')
})

longTest('run: real signatures', async () => {
  const { code, stdout } = await bench.musig(['sim', 'run', '--seed', '1', '-n', '4', '--txs', '1', '--bls', 'blst'])
  assert.is(code, 0, stdout)
})

longTest('real signatures: the command and the trace of a run repeat it', async () => {
  const file = join(bench.folder, 'real.jsonl')
  const run = jsonOf(
    await bench.musig(['sim', 'run', '--seed', '7', '-n', '5', '--bls', 'blst', '--trace', file, '--json']),
  )
  const { steps: _, ...again } = jsonOf(await bench.musig([...String(run['command']).split(' ').slice(1), '--json']))
  assert.equal(again, run)
  const { steps: __, ...replayed } = jsonOf(await bench.musig(['sim', 'replay', file, '--json']))
  assert.equal(replayed, run)
  const changed = await bench.musig(['sim', 'replay', file, '--loss', '0.2'])
  assert.is(changed.code, 2)
  assert.match(changed.stderr, /contains its own settings; use --loss only with a seed/)
})

test('a flag and its older alias give the same run, and the printed command replays it', async () => {
  const run = async (words: string) => jsonOf(await bench.musig([...words.split(' '), '--json']))
  const base = 'sim run --seed 3 --load 1'
  const current = await run(`${base} --byzantine 1 --attack silent --batches-per-signer 2 --batch-size 3`)
  assert.is(
    current['command'],
    'musig sim replay 3 --byzantine 1 --attack silent --load 1 --batches-per-signer 2 --batch-size 3',
  )
  assert.equal(await run(`${base} --liars 1 --lie silent --turns 2 --bundle 3`), current)
  const { steps: _, ...replayed } = await run(String(current['command']).replace('musig ', ''))
  assert.equal(replayed, current)
})

test('a trace is JSON lines and replays as the same run, and a modified trace is detected', async () => {
  const file = join(bench.folder, 'run.jsonl')
  assert.is((await bench.musig(['sim', 'run', '--seed', '5', '--restarts', '2', '--trace', file])).code, 0)
  const lines = readFileSync(file, 'utf8').trimEnd().split('\n')
  for (const line of lines) assert.type(JSON.parse(line).at, 'number')
  const replayed = await bench.musig(['sim', 'replay', file])
  assert.is(replayed.code, 0)
  assert.is(replayed.stderr, '')
  assert.match(replayed.stdout, /signer 3 +message from \d/)
  assert.match(replayed.stdout, /comes back/)
  if (isLongRun) {
    const bySeed = await bench.musig(['sim', 'replay', '5', '--restarts', '2'])
    assert.is(bySeed.stdout, replayed.stdout)
    writeFileSync(file, `\ufeff${lines.join('\r\n')}\r\n`, 'utf16le')
    assert.equal(await bench.musig(['sim', 'replay', file]), replayed)
  }
  writeFileSync(file, [...lines.slice(0, 40), ...lines.slice(41)].join('\n'))
  assert.match((await bench.musig(['sim', 'replay', file])).stderr, /line 41 differs/)
  const one = jsonOf(await bench.musig(['sim', 'replay', '5', '--signer', '2', '--json']))
  assert.ok((one['steps'] as { signer: number | null }[]).every(({ signer }) => signer === null || signer === 2))
})

test('replay --explorer serves the run for the browser; one with real signatures is refused', async () => {
  let page = ''
  const { stdout } = await bench.process(['sim', 'replay', '5', '--restarts', '2', '--explorer'], {
    env: { PATH: '' },
    stopAt: /seed=5&n=7.*restarts=2/,
    stopAfterMs: 0,
    printed: async (said) => {
      page = await (await fetch(said.trim())).text()
    },
  })
  assert.match(stdout, /^http:\/\/127\.0\.0\.1:\d+\/play#seed=5&n=7&txs=5&/)
  assert.match(page, /<div id="play">/)
  const refused = await bench.musig(['sim', 'replay', '5', '--bls', 'noble', '--explorer'])
  assert.is(refused.code, 2)
})

test('sweep: the counts add up, and one or two processes give the same result', async () => {
  const seeds = isLongRun ? 4 : 2
  const [one, two] = await Promise.all(
    ['1', '2'].map(async (workers) => {
      const outcome = await bench.process([
        'sim',
        'sweep',
        '--seeds',
        String(seeds),
        '--first',
        '500',
        '--workers',
        workers,
        '--json',
      ])
      assert.is(outcome.code, 0, outcome.stderr)
      return jsonOf(outcome)
    }),
  )
  assert.equal(one, two)
  const { runs, verdicts, safe, live, failures } = one ?? {}
  assert.equal([runs, safe, live, failures], [seeds, true, true, []])
  assert.is(
    Object.values(verdicts as Record<string, number>).reduce((sum, count) => sum + count, 0),
    seeds,
  )
})

longTest('sweep: a run that is stuck is shown with the command that repeats it, and both exit with 1', async () => {
  // No time is left after the last fault, so a transaction lost at that point is never executed in
  // time.
  const { code, stdout } = await bench.musig(['sim', 'sweep', '--seeds', '12', '--workers', '1', '--limit-ms', '0'])
  assert.is(code, 1)
  const command = /^stuck: musig (sim replay .*)$/m.exec(stdout)?.[1]
  assert.ok(command, stdout)
  const again = await bench.musig(command.split(' '))
  assert.is(again.code, 1)
  assert.match(again.stdout, /\nstuck: musig sim replay/)
})

const REFUSED: [args: string[], says: RegExp][] = [
  [['run', '-n', '0'], /no signers|at least one/],
  [['run', '--tolerance', '2/5'], /2\/5/],
  [['run', '--crashes', '3'], /n − q = 1/],
  [['run', '--loss', '2'], /from 0 to 1/],
  [['run', '--loss', 'many'], /“many” is not a proportion from 0 to 1/],
  [['run', '--delay', 'soon'], /is not a valid delay/],
  [['run', '--topology', 'mesh', '--crashes', '1'], /mesh/],
  [['run', '--trace', '/nowhere/at/all.jsonl'], /cannot write/],
  [['run', '--trace', '/dev/full'], /^Error: cannot write \/dev\/full: [a-z ]+$/m],
  [['run', '--traitors', '1'], /traitors/],
  [['replay', '/nowhere/at/all.jsonl'], /cannot read/],
  [['sweep', '--crashes', '2'], /n − q = 1/],
  [
    ['sweep', '-n', '4', '--liars', '9', '--seeds', '4', '--workers', '2'],
    /^Error: 9 Byzantine signers are more than the 4 signers$/m,
  ],
  [['sweep', '--seeds', '0'], /seeds/],
  [['sweep', '--seeds', '2', '--first', '9007199254740991'], /too large/],
]

for (const [args, says] of REFUSED) {
  test(`refused: sim ${args.join(' ')}`, async () => {
    // The workers are further processes of this same command.
    const { code, stderr, stdout } = await (args.includes('--workers')
      ? bench.process(['sim', ...args])
      : bench.musig(['sim', ...args]))
    assert.is(code, 2, stdout)
    assert.match(stderr, says)
    assert.is(stderr.trim().split('\n').length, 1, stderr)
  })
}

longTest('sweep: Ctrl-C stops the sweep and its processes, with a one-word message', async () => {
  const args = ['sim', 'sweep', '--seeds', '100000', '--workers', '2']
  const stopped = await bench.process(args, { stopAt: /runs of/ })
  assert.is(stopped.code, 130)
  assert.match(stopped.stderr, /^100000 runs of 7 signers\nStopped\.\n$/)
})

test.run()
