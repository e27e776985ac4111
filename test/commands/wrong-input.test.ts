// runs in CI
/**
 * Mistyped numbers and missing arguments give a one-line error and exit code 2. No command reads a
 * missing argument from a pipe.
 */
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Bench } from './musig.js'

const bench = new Bench()
test.after(() => bench.remove())

test('a value that is not a number is rejected and quoted, before any lookup', async () => {
  for (const [args, what] of [
    [['cluster', 'kill', 'abc'], 'not a valid signer or peer; write 3 or peer:0'],
    [['cluster', 'restart', '1.5'], 'not a valid signer or peer; write 3 or peer:0'],
    [['cluster', 'logs', '-1'], 'not a valid signer or peer; write 3 or peer:0'],
    [['cluster', 'pause', '1', 'peer:'], 'not a valid signer or peer; write 3 or peer:0'],
    [['cluster', 'evict', 'peer:0'], 'not a valid signer; write its number, as in 3'],
    [['cluster', 'link', '--delay', '9', '0', 'peer:0'], 'not a valid signer; write its number, as in 3'],
    [['tx', 'transfer', 'alice', 'bob', '99999999999999999999'], 'not a whole number from 0 to 9007199254740991'],
  ] as const) {
    const { code, stderr } = await bench.musig(args)
    assert.is(code, 2, stderr)
    assert.is(stderr, `Error: “${args.at(-1)}” is ${what}\n`)
  }
})

test('the error names an unknown flag, and not its value', async () => {
  const { code, stderr } = await bench.musig(['cluster', 'kill', '--clster', 'large', '1'])
  assert.equal([code, stderr], [2, 'Error: Nonexistent flag: --clster (see --help)\n'])
})

test('a negated flag does not hide the real error', async () => {
  for (const [command, flag] of [
    [['tx', 'show', 'not-an-id'], '--no-verify'],
    [['tx', 'submit', 'a', '--payload', 'b'], '--no-verify'],
  ] as const) {
    const plain = await bench.here(command)
    assert.is(plain.code, 2)
    assert.equal(await bench.here([...command, flag]), plain)
  }
  assert.match((await bench.here(['cluster', 'kill', '--no-json', '1'])).stderr, /Nonexistent flag: --no-json/)
})

test('a message is wrapped if the width is known, and is one line in a pipe', async () => {
  const { stderr } = await bench.process(['cluster', 'status'], { env: { COLUMNS: '40' } })
  assert.is(stderr, 'Error: there is no cluster “default”;\nstart one with:\n  musig cluster up\n')
  assert.is((await bench.here(['cluster', 'status'])).stderr.split('\n').length, 2)
})

test('the error names characters that word processors and Windows put into a command line', async () => {
  for (const args of [
    ['keys', 'list', '–json'],
    ['keys', 'list', '--no-color', '—json'],
  ]) {
    const { code, stderr } = await bench.process(args)
    assert.equal([code, stderr], [2, `Error: “${args.at(-1)}” begins with a dash; write hyphens: --json\n`])
  }
  for (const args of [
    ['keys', 'list\r'],
    ['keys', 'list', '--json\r'],
    ['sign', 'hello\r'],
  ])
    assert.match((await bench.process(args)).stderr, /^Warning: the last word ends with a carriage return, /)
})

test('an argument that is missing is not taken from a pipe', async () => {
  for (const [args, name] of [
    [['cluster', 'kill'], 'members'],
    [['sign'], 'message'],
    [['verify', 'cert'], 'file'],
    [['verify', 'manifest'], 'file'],
    [['keys', 'import'], 'file'],
    [['keys', 'aggregate'], 'keys'],
    [['sim', 'replay'], 'run'],
  ] as const) {
    const { code, stderr } = await bench.musig(args, { input: '0' })
    assert.is(code, 2, stderr)
    assert.is(stderr, `Error: Missing 1 required arg: ${name} (see --help)\n`)
  }
  const shown = await bench.musig(['keys', 'show'], { input: 'alice' })
  assert.match(shown.stderr, /^Error: no keys in /)
})

test('a command that is suggested acts on the folder that --home gave', async () => {
  const other = join(bench.folder, 'an other')
  const there = await bench.musig(['cluster', 'status', '--home', other])
  assert.is(there.stderr, `Error: there is no cluster “default”; start one with: musig cluster up --home '${other}'\n`)
  const here = await bench.musig(['cluster', 'status'])
  assert.match(here.stderr, /start one with: musig cluster up\n$/)
})

test('help lists the first commands and the everyday flags before the others', async () => {
  assert.match((await bench.process(['--help'])).stdout, /keys gen.*cluster up.*tx submit.*verify sig.*\nTOPICS/s)
  assert.match((await bench.process(['cluster', 'up', '--help'])).stdout, /--machine=.*\nPROTOCOL FLAGS.*--delta=/s)
})

test('the flags in help fit into 80 columns', async () => {
  const { stdout } = await bench.process(['cluster', 'up', '--help'])
  const flags = /\nFLAGS\n(.*?)\nDESCRIPTION\n/s.exec(stdout)?.[1] ?? ''
  assert.match(flags, /--foreground/)
  const tooWide = flags.split('\n').filter((line) => line.length > 80)
  assert.equal(tooWide, [])
})

test.run()
