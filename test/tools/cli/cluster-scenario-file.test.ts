/** Reading cluster.yaml: lists, aliases, empty sections, distance tables and relative paths. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Command, Flags } from '@oclif/core'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { defaultSize } from '../../../src/commands/cluster/up.js'
import { type Plan, readPlan } from '../../../src/lib/tools/cli/cluster-scenario-file.js'
import { sinkFlag } from '../../../src/lib/tools/cli/transaction-sink-flag.js'

const folder = mkdtempSync(join(tmpdir(), 'musig-plan-'))
test.after(() => rmSync(folder, { recursive: true, force: true }))

const text = () => Flags.string()
const flags = {
  count: Flags.integer(),
  seconds: Flags.integer(),
  seed: text(),
  regions: text(),
  archive: text(),
  machine: text(),
  ...sinkFlag,
}

function plan(yaml: string, warn: (line: string) => void = assert.unreachable): Promise<Plan> {
  const file = join(folder, 'cluster.yaml')
  writeFileSync(file, yaml)
  const command = async () => ({ flags, args: {} }) as unknown as Command.Class
  return readPlan(file, { command, defaultSize, measured: ['errors'], warn })
}

test('each item of a list of sinks is one sink, and relative paths start at the file', async () => {
  writeFileSync(join(folder, 'own.js'), '')
  const sinks = ['jsonl:a.jsonl', 'jsonl:/b,name=b', 'jsonl:~/c', 'postgres:@url,password-file=../pw', 'none']
  assert.equal((await plan(`machine: own.js\nsink: ${JSON.stringify(sinks)}`)).up, [
    `--machine=${folder}/own.js`,
    `--sink=jsonl:${folder}/a.jsonl`,
    '--sink=jsonl:/b,name=b',
    '--sink=jsonl:~/c',
    `--sink=postgres:@${folder}/url,password-file=${folder}/../pw`,
    '--sink=none',
  ])
})

test('archive signers are a list, one signer, or text with commas', async () => {
  for (const list of ['[0, 2]', '\n  - 0\n  - 2', '0,2'])
    assert.equal((await plan(`archive: ${list}`)).up, ['--archive=0,2'])
  assert.equal([(await plan('archive: 0')).up, (await plan('archive: []')).up], [['--archive=0'], []])
})

test('the time of an event is a number of seconds or a duration', async () => {
  const { events } = await plan('at: {0.5: heal, 5s: heal, 1m30s: heal}')
  assert.equal(
    events.map(({ afterMs }) => afterMs),
    [500, 5000, 90_000],
  )
})

test('a built-in state machine is accepted with and without a version', async () => {
  for (const name of ['ledger', 'ledger/1', 'documents/2', 'append/2'])
    assert.equal((await plan(`machine: ${name}`)).up, [`--machine=${name}`])
})

test('a load without settings is the default load, and a load without a value is none', async () => {
  assert.equal([(await plan('load: {}')).load, (await plan('load:')).load], [[], undefined])
})

test('aliases and merge keys stand for the values of their anchors', async () => {
  const { up, distanceMs, load } = await plan(
    'count: &n 007\nseed: *n\nregions: [&e eu, us, asia]\nload: {seconds: *n}\n' +
      'distance:\n  *e : &far {asia: 110, us: 5}\n  us: {<<: *far, us: 1}',
  )
  assert.equal([up, load], [['--count=007', '--seed=007', '--regions=eu,us,asia'], ['--seconds=007']])
  assert.equal([distanceMs('asia', 'eu'), distanceMs('us', 'asia'), distanceMs('us', 'us')], [110, 110, 1])
  const table = 'regions: [eu, us, asia]\ndistance: {asia: &row {eu: 9, us: 9}, eu: *row}'
  assert.is((await plan(table)).distanceMs('us', 'eu'), 9)
})

test('a missing pair of regions causes a warning that names it', async () => {
  const warnings: string[] = []
  await plan('regions: [eu, us, asia]\ndistance: {asia: {eu: 9, us: 9}}', (line) => warnings.push(line))
  assert.is(warnings.length, 1)
  assert.match(warnings.join(), /:2: distance: the table has no distance from eu to us, so .* not delayed/)
})

test('an empty section or list is the same as one that is left out', async () => {
  const empty = (value: string) =>
    ['sink', 'regions', 'distance', 'at', 'hold'].map((name) => `${name}: ${value}\n`).join('')
  for (const yaml of [empty(''), empty('[]'), empty('{}'), 'at:\n  5:\n']) {
    const { up, longestMs, load, events, hold } = await plan(yaml)
    assert.equal([up, longestMs, load, events, hold.size], [[], 0, undefined, [], 0], yaml)
  }
})

test('contradictory, incomplete and endless input is rejected with its line', async () => {
  const doubling = Array.from({ length: 40 }, (_, i) => `  - &a${i + 1} [*a${i}, *a${i}]\n`).join('')
  for (const [yaml, reason] of [
    ['regions: [eu, us]\ndistance:\n  eu: {us: 10}\n  us: {eu: 200}', /:4: eu: .* both 10 and 200 ms/],
    ['regions: [eu, us, asia]\ndistance: {eu: {us: 1}}', /:2: distance: the table has no distance from asia to eu, us/],
    ['regions: [a, b]\ndistance: {a: , b: }', /:2: distance: the table has no distance from a to b/],
    ['regions: [a, b]\ndistance: {a: {}}', /:2: distance: the table has no distance from a to b/],
    ['regions: [a]\ndistance: {a: }', /:2: distance: the table has no distances/],
    ['regions: [a, b]\ndistance: {a: {b: 1}, c: }', /:2: c: “regions” has no such region/],
    ['regions: &a [*a]', /:1: the alias \*a is inside the value/],
    ['count: 4\nload: &a {<<: *a}', /:2: the alias \*a is inside the value/],
    ['seed: *none', /:1: the alias \*none has no anchor/],
    [`regions:\n  - &a0 x\n${doubling}`, /:1: regions: Excessive alias count/],
    ['seed: [a, b]', /:1: seed: it needs one value, not a list of 2/],
    ['regions: ["eu,west", us]', /:1: regions: “eu,west” contains a comma/],
    ['# only a comment', /cluster\.yaml: it is empty/],
    ['count:', /:1: count: it needs a text, a number/],
    ['machine: gone', /:1: machine: .*musig-plan-\w+\/gone does not exist/],
    [`seed: ${'['.repeat(20_000)}`, /:1: /],
    [`#${'x'.repeat(2 ** 20)}`, /longer than 1048576 characters/],
  ] as const) {
    const { code, message } = await plan(yaml).catch((error) => error)
    assert.match(`${code} ${message}`, reason)
    assert.is(code, 'BAD_INPUT')
  }
})

test.run()
