// runs in CI
/** Imports into a sandboxed application, and the commands with which its support staff work. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { LiveCluster } from './live-cluster.js'
import { BIN } from './musig.js'

const REGISTRY = `import 'musig:sandbox'
const parse = ({ payload }) => JSON.parse(new TextDecoder().decode(payload))
export const check = (transaction) => (parse(transaction).book ? undefined : 'a row needs a book, whose name must be given in the column “book”')
export function apply(transaction, state) {
  const { op, book, row = 0, lines = 0 } = parse(transaction)
  for (let i = 0; i < lines; i++) console.log('line', i)
  const { count = 0, sum = 0 } = state.get(book) ?? {}
  state.set(book, { count: count + 1, sum: sum + row })
  if (op === 'number') state.set(book + ':' + count, row)
  if (op === 'own') state.grant(transaction.client, book, { prefix: true })
  return { ok: true, result: null }
}
export const keysOf = (path) => (path.endsWith('secret') ? [path] : undefined)
export const query = () => 'masked'`
const ROWS = 2000
const ALL_ROWS = { count: ROWS, sum: (ROWS * (ROWS - 1)) / 2 }
/** The timeout exceeds this file's time limit, so no command may wait for it. */
const SUBMIT = ['tx', 'submit', '--timeout', '300000']
const cluster = new LiveCluster()

test.before(async () => {
  await cluster.good([
    'cluster',
    'up',
    '-n',
    '1',
    '--retention',
    '1d',
    '--machine',
    cluster.file('registry.mjs', REGISTRY),
  ])
})
test.after(() => cluster.end())

const read = async (...args: string[]) => (await cluster.document(['query', ...args])).value
const linesIn = (file: string) => readFileSync(file, 'utf8').trimEnd().split('\n')
const rowsOf = (book: string) => Array.from({ length: ROWS }, (_, row) => ({ deps: [book], payload: { book, row } }))

function prepareImport(name: string, rows: readonly object[]) {
  const [file, rest] = [
    cluster.file(name, rows.map((row) => JSON.stringify(row)).join('\n')),
    join(cluster.folder, `${name}.rest`),
  ]
  return {
    file,
    rest,
    start: [...SUBMIT, '--batch', file, '--rest', rest],
    resume: [...SUBMIT, '--batch', rest, '--rest', rest],
  }
}

async function stopAtFirstResult(args: readonly string[], signal: NodeJS.Signals): Promise<void> {
  const child = spawn(process.execPath, [BIN, ...args, '--json'], { env: { ...process.env, MUSIG_HOME: cluster.home } })
  // The delay lets the command send further rows.
  child.stdout.once('data', () => setTimeout(() => child.kill(signal), 50))
  await once(child, 'close')
}

test('after Ctrl-C, the remaining rows are saved as they were written, so none can expire', async () => {
  const { file, rest, start, resume } = prepareImport('stopped', rowsOf('stopped'))
  await stopAtFirstResult(start, 'SIGINT')
  const { count } = (await read('stopped')) as { count: number }
  assert.equal(linesIn(rest), linesIn(file).slice(count))
  await cluster.good(resume)
  assert.equal(await read('stopped'), ALL_ROWS)
})

test('an import that is killed twice applies each row once', async () => {
  const { rest, start, resume } = prepareImport('killed', rowsOf('killed'))
  await stopAtFirstResult(start, 'SIGKILL')
  await stopAtFirstResult(resume, 'SIGKILL')
  await cluster.good(resume)
  assert.equal(await read('killed'), ALL_ROWS)
  assert.not.ok(existsSync(rest))
})

test('a row that has expired in flight is never signed again, and does not hold up the others', async () => {
  const payload = Buffer.from('{"book":"expired"}').toString('hex')
  const expiry = Math.floor(Date.now() / 1000) - 60
  const saved = { transaction: { deps: ['expired'], payload, client: null, nonce: '01', expiry, signature: null } }
  const { rest, start } = prepareImport('expired', [saved, ...rowsOf('expired').slice(0, 2)])
  assert.is((await cluster.musig(start)).code, 3)
  assert.equal([await read('expired'), linesIn(rest).map((line) => JSON.parse(line))], [{ count: 2, sum: 1 }, [saved]])
})

test('unsent rows keep the sender of --as, but no other file can choose a key', async () => {
  await cluster.good(['keys', 'gen', '--kind', 'client', '--name', 'shop', '--insecure'])
  const last = { op: 'own', book: 'owned', deps: 'auto' }
  const { rest, start, resume } = prepareImport('sender', [...rowsOf('sender'), last])
  await stopAtFirstResult([...start, '--as', 'shop'], 'SIGINT')
  await cluster.good(resume)
  assert.not.ok(existsSync(rest))
  assert.equal(await read('owned', '--user', 'shop'), { count: 1, sum: 0 })
  const forged = prepareImport('forged', [{ ...last, book: 'forged', 'musig:as': `shop ${'0'.repeat(16)}` }])
  await cluster.refused(forged.start, 2, 'BAD_INPUT', /line 1 was saved for another cluster/)
})

test('--deps auto imports rows that all take their key from one counter, and saves an invalid row unsigned', async () => {
  const rows = Array.from({ length: 20 }, () => ({ op: 'number', book: 'numbered', row: 1 }))
  const { rest, start } = prepareImport('auto', [...rows, { payload: { book: 'numbered' } }, { payload: {} }])
  const { code, stdout } = await cluster.musig([...start, '--deps', 'auto'])
  assert.match(stdout, /a row needs a book.*21 succeeded, 1 rejected \(invalid, never ordered\)/s)
  assert.equal(
    [code, await read('numbered'), linesIn(rest)],
    [1, { count: 21, sum: 20 }, ['{"payload":{},"deps":"auto"}']],
  )
})

test('a row of a table is reported with its whole reason, and those that succeeded are counted', async () => {
  const table = cluster.file('books.csv', `book,row\n${'shelved,2\n'.repeat(3)}\n,2\n`)
  const { code, stdout } = await cluster.musig([...SUBMIT, '--batch', table, '--number', 'row', '--deps', 'auto'])
  assert.match(
    stdout,
    /^ +row .*\n +6 +0 +- +rejected: a row needs a book, .* in the column “book”\n\n4 sent .*: 3 succeeded/,
  )
  assert.equal([code, await read('shelved')], [1, { count: 3, sum: 6 }])
})

test('a wrong clock is named, and stops an import', async () => {
  for (const [days, direction] of [
    [-3, 'behind'],
    [3, 'ahead of'],
  ] as const) {
    const shift = cluster.file('clock.cjs', `const { now } = Date; Date.now = () => now() + ${days * 86_400_000}`)
    for (const isAuto of [false, true]) {
      const rows = rowsOf('late')
        .slice(0, isAuto ? 1 : 300)
        .map((row) => (isAuto ? { ...row, deps: 'auto' } : row))
      const { file, rest, start } = prepareImport(`clock${days}${isAuto}`, rows)
      const { stdout } = await cluster.process([...start, '--json'], { env: { NODE_OPTIONS: `--require ${shift}` } })
      assert.match(stdout, new RegExp(`clock shows \\S+, which is ${direction} the signers`))
      assert.equal(JSON.parse(linesIn(rest).at(-1) ?? ''), JSON.parse(linesIn(file).at(-1) ?? ''))
    }
  }
})

test('query --user applies the user’s grants and hides what a query masks, and tx list finds a sender', async () => {
  await cluster.good(['keys', 'gen', '--kind', 'client', '--name', 'zoe', '--insecure'])
  const { txId } = await cluster.tx(['submit', '{"op":"own","book":"zoe"}', '--deps', 'auto', '--as', 'zoe'])
  await cluster.tx(['submit', '{"book":"zoe:secret"}', '--deps', 'auto'])
  assert.equal(await read('zoe', '--user', 'zoe'), { count: 1, sum: 0 })
  assert.is(await read('zoe:secret', '--user', 'zoe'), 'masked')
  await cluster.refused(['query', 'zoe:*', '--user', 'zoe'], 2, 'BAD_INPUT', /a user cannot/)
  await cluster.refused(['query', 'zoe', '--user', 'AB'.repeat(32)], 2, 'BAD_INPUT', /has not granted/)
  await cluster.refused(['query', 'zoe', '--user', 'nobody'], 2, 'BAD_INPUT', /is not a client/)
  const [, ...listed] = (await cluster.good(['tx', 'list', '--sender', 'zoe'])).stdout.trimEnd().split('\n')
  assert.match(listed.join('\n'), new RegExp(`^${txId.slice(0, 8)} +\\w+ +zoe \\d+, musig:reader:.*$`))
})

test('--dry-run shows the log of its own run, and also works for an invalid payload', async () => {
  const dryRun = async (payload: object) =>
    (await cluster.musig([...SUBMIT, JSON.stringify(payload), '--deps', 'auto', '--dry-run'])).stdout
  assert.match(await dryRun({ book: 'b', lines: 103 }), '  line 99\n  (3 more lines were omitted)\n')
  assert.match(await dryRun({ book: 'b', lines: 2 }), 'Log:\n  line 0\n  line 1\nChanges:')
  assert.match(await dryRun({}), /Fails: a row needs a book.*\nChanges: none/)
})

test.run()
