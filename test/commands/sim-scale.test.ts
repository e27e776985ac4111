// runs in CI
/** `musig sim scale`: its outputs, its exit codes, and the rejection of bad input. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { ScaleResult } from '../../src/lib/simulator/scale/compare-sizes.js'
import { readSvg } from '../inspect/read-svg.js'
import { Bench, jsonOf } from './musig.js'

const bench = new Bench()
test.after(() => bench.remove())

const SMALL = '-n 4 --topology tree --seeds 1'
const scale = (words: string, ...more: string[]) => bench.musig(['sim', 'scale', ...words.split(' '), ...more])

test('prints each size and topology once, and says what the figures measure', async () => {
  const { code, stdout, stderr } = await scale('-n 7,4,7 --topology star,tree,star --seeds 2')
  assert.is(code, 0, stderr)
  assert.equal(stdout.match(/^\d +\w+/gm), ['4  star', '4  tree', '7  star', '7  tree'])
  for (const words of ['virtual', 'for each transaction', 'median of the seeds 1 to 2', ' ±', 'fanout 2'])
    assert.match(stdout, words)
  assert.is(stderr, '8 runs of up to 7 signers\n')
})

test('JSON, CSV and the chart have the figures of sim run, and the command in them repeats them', async () => {
  const [csv, svg] = [join(bench.folder, 'scale.csv'), join(bench.folder, 'scale.svg')]
  const document = jsonOf(await scale(`${SMALL} --first 9 --delay 2-20 --json`, '--csv', csv, '--svg', svg))
  const { rows, command, per } = document as unknown as ScaleResult
  const run = jsonOf(await bench.musig('sim run -n 4 --seed 9 --delay 2-20 --txs 1 --contention 0 --json'.split(' ')))
  const { ms } = run['latency'] as { ms: number }
  assert.equal([per, rows[0]?.figures.latencyVirtualMs], ['transaction', { median: ms, min: ms, max: ms }])
  const [head = [], cells = []] = readFileSync(csv, 'utf8')
    .split('\n')
    .map((line) => line.split(','))
  assert.is(Number(cells[head.indexOf('latencyVirtualMs.median')]), Number(ms.toFixed(3)))
  assert.ok(readSvg(readFileSync(svg, 'utf8')).texts.some(({ content }) => content === command))
  assert.equal(jsonOf(await scale(command.replace('musig sim scale ', ''), '--json')), document)
})

test('a document on stdout replaces the table', async () => {
  assert.match((await scale(`${SMALL} --csv -`)).stdout, /^n,topology,.*\n4,tree,1,.*\n$/)
  assert.ok(readSvg((await scale(`${SMALL} --svg -`)).stdout).width > 0)
})

test('a file that cannot be written does not cost the table', async () => {
  const { code, stdout, stderr } = await scale(SMALL, '--svg', join(bench.folder, 'missing', 'scale.svg'))
  assert.is(code, 2)
  assert.match(stdout, /^4 +tree +\d/m)
  assert.match(stderr, 'cannot write')
})

test('a run that is stuck gives no figures, but the command that replays it, and exit code 1', async () => {
  const { code, stdout } = await scale(`${SMALL} --delay 60000 --limit-ms 0`)
  assert.is(code, 1, stdout)
  assert.match(stdout, /^4 +tree( +-){7}$/m)
  assert.match(stdout, /^stuck: musig sim replay 1 -n 4 --txs 1 /m)
})

const REFUSED: [words: string, says: RegExp][] = [
  ['-n 7,x', /-n has “x”; give whole numbers from 1 to 4096/],
  ['-n 7,', /-n has “”/],
  ['-n 0', /-n has “0”/],
  ['-n 4097', /-n has “4097”/],
  ['--topology tree,ring', /“ring”; give one or more of tree, star, mesh/],
  ['--seeds 0', /seeds/],
  ['--first 9007199254740991', /too large/],
  ['--txs 0', /nothing to measure/],
  ['--load 8', /number of signers \(7\)/],
  ['--topology tree,mesh --crashes 1', /the mesh topology has no recovery/],
  ['--topology star --fanout 4', /has no fanout/],
  ['--csv - --svg -', /--csv and --svg cannot both go to stdout/],
  ['--csv same --svg ./same', /both name \.\/same/],
]

for (const [words, says] of REFUSED) {
  test(`refused before any run: ${words}`, async () => {
    const { code, stdout, stderr } = await scale(words)
    assert.is(code, 2, stdout)
    assert.match(stderr, says)
    assert.is(stderr.trim().split('\n').length, 1, stderr)
  })
}

test('with --json, no document may go to stdout', async () => {
  assert.match((await scale('--svg - --json')).stdout, '--svg and --json cannot both go to stdout')
})

test('Ctrl-C ends a run that would take minutes', async () => {
  const stopped = await bench.process(['sim', 'scale', '-n', '4096'], { stopAt: /run 1 of/ })
  assert.is(stopped.code, 130)
  assert.is(stopped.stderr, '6 runs of up to 4096 signers\n  run 1 of 6: tree of 4096 signers, seed 1\nStopped.\n')
})

test('a run that exceeds the memory ends with advice', async () => {
  const env = { NODE_OPTIONS: '--max-old-space-size=48' }
  const { code, stderr } = await bench.process(['sim', 'scale', '-n', '511', '--topology', 'mesh'], { env })
  assert.is(code, 2, stderr)
  assert.match(stderr, 'a mesh of 511 signers ran out of memory; use fewer signers')
})

test.run()
