/** Tables, progress and the hint for unknown commands. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { nearest } from '../../../src/hooks/command-not-found.js'
import { runSteps } from '../../../src/lib/tools/cli/progress-display.js'
import { renderTable } from '../../../src/lib/tools/cli/render-table.js'

const ESCAPE = String.fromCharCode(27)

test('a plain table has bare columns and no colours', async () => {
  const text = await renderTable(
    ['id', 'height', 'state'],
    [
      ['abc', 7, 'executed'],
      ['d', 120, undefined],
    ],
    { plain: true },
  )
  assert.is(text, 'id   height  state\nabc       7  executed\nd       120  -')
})

test('on a terminal a rule separates the header, and NO_COLOR is obeyed', async () => {
  const before = process.env['NO_COLOR']
  process.env['NO_COLOR'] = '1'
  try {
    const text = await renderTable(['id', 'n'], [['abc', 7]], { plain: false })
    assert.is(text, 'id   n\n──────\nabc  7')
    assert.not.ok(text.includes(ESCAPE))
  } finally {
    if (before === undefined) delete process.env['NO_COLOR']
    else process.env['NO_COLOR'] = before
  }
})

test('on a narrow terminal only truncatable columns shrink, one after the other', async () => {
  const head = ['id', 'place', 'outcome']
  const rows = [['0123456789abcdef', 'acct:alice 2', '{"account":"alice","balance":1000}']]
  const lines = async (width: number, cut?: string[]) => {
    const text = await renderTable(head, rows, { plain: false, width, ...(cut && { cut }) })
    return text.split('\n')
  }
  assert.equal((await lines(50, ['outcome', 'place'])).at(-1), '0123456789abcdef  acct:alice 2  {"account":"alice…')
  assert.equal((await lines(40, ['outcome', 'place'])).at(-1), '0123456789abcdef  acct:alice 2  {"accou…')
  assert.equal((await lines(10, ['outcome', 'place'])).at(-1), '0123456789abcdef  acct:al…  {"accou…')
  assert.equal((await lines(40)).at(-1), rows[0]?.join('  '))
})

test('optional columns are dropped one by one before any other column is truncated', () => {
  const at = (width: number) =>
    renderTable(['id', 'a', 'b', 'c'], [['12345678', 1, 2, 'whole']], {
      plain: false,
      width,
      spare: ['b', 'a'],
      cut: ['c'],
    })
  assert.equal(
    [21, 20, 17].map((width) => at(width).split('\n').at(-1)),
    ['12345678  1  2  whole', '12345678  1  whole', '12345678  whole'],
  )
})

test('a table without rows prints only its header', async () =>
  assert.is(await renderTable(['id', 'state'], [], { plain: true }), 'id  state'))

test('steps run in order, disabled steps are skipped, and an error ends the run unchanged', async () => {
  const done: string[] = []
  const step = (title: string, when = true) => ({ title, when, run: async () => void done.push(title) })
  await runSteps([step('a'), step('b', false), step('c')], { silent: true })
  assert.equal(done, ['a', 'c'])
  const broken = new Error('broken')
  const fails = {
    title: 'fails',
    run: async () => {
      throw broken
    },
  }
  const caught = await runSteps([fails, step('d')], { silent: true }).catch((error: unknown) => error)
  assert.is(caught, broken)
  assert.equal(done, ['a', 'c'])
})

test('a verb of another tool leads to the command with the same meaning', () => {
  const names = ['cluster:up', 'cluster:down', 'cluster:rm', 'cluster:list', 'keys:gen', 'access:remove', 'cluster']
  const typed = ['cluster stop', 'cluster delete', 'cluster start', 'cluster create', 'keys create', 'access rm']
  assert.equal(
    typed.flatMap((words) => nearest(words.split(' '), names)),
    ['cluster down', 'cluster rm', 'cluster up', 'cluster up', 'keys gen', 'access remove'],
  )
  assert.equal(nearest(['cluster', 'drop'], names), [])
  assert.equal(nearest(['cluster', 'lsit'], names), ['cluster list'])
})

test('the closest commands are suggested, but not topics that were typed correctly', () => {
  const names = ['tx:submit', 'tx:show', 'tx', 'cluster:up', 'cluster', 'verify:sig', 'keys:show']
  assert.equal(nearest(['tx', 'sbmit'], names), ['tx submit'])
  assert.equal(nearest(['clustr'], names), ['cluster'])
  assert.equal(nearest(['tx', 'submitt', 'hello'], names), ['tx submit'])
  assert.equal(nearest(['tx', 'zzzzzz'], names), [])
  assert.equal(nearest(['frobnicate'], names), [])
  assert.equal(nearest(['up'], names), ['cluster up'])
  assert.equal(nearest(['show', '3f2a91'], names), ['keys show', 'tx show'])
})

test.run()
