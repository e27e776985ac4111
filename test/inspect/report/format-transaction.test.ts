/**
 * The text about a transaction: each state, the phases in order, and escaping of hostile text. Also
 * covers trees in the DOT language.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import {
  type TransactionData,
  transactionLine,
  transactionRow,
  transactionText,
  withThresholds,
} from '../../../src/lib/inspect/report/format-transaction.js'
import { drawTreeDot } from '../../../src/lib/inspect/tree/tree-graphviz.js'

const ID = 'ab'.repeat(32)
const reported: TransactionData = {
  txId: ID,
  batchId: 'cd'.repeat(32),
  position: { 'acct:a': 3, 'acct:b': 1 },
  index: 2,
  status: 'executed',
  path: 'slow',
  ballot: 1,
  score: 24 / 31,
  votes: 30,
  n: 31,
  receipt: { ok: true, result: { balance: 1 } },
  latencyMs: 12.5,
  phases: { 2: 0.4, '1a': 1, '3b': 250, '1b': 3, '3a': 5 },
}
const executed = withThresholds(reported, { tolerance: { a: 1, b: 2 } })
const blank = {
  ...executed,
  batchId: null,
  position: {},
  index: null,
  path: null,
  ballot: null,
  score: null,
  votes: null,
  receipt: null,
  latencyMs: null,
  phases: {},
}
const options = { color: false, width: 120 }

test('an executed transaction shows its position, its decision and its score, and no time for a phase', () => {
  assert.equal(transactionText(executed, options).split('\n'), [
    `Executed ${ID}`,
    `batch     ${'cd'.repeat(32)}`,
    'position  acct:a 3, acct:b 1 (+2 in its batch)',
    'decided   slow path, in ballot 1, because the root signer did not finish in time',
    'score     77 %  ████████████████████████┃▒▒▒▒▒▒·',
    '          24 of 31 agree, 6 disagree, and 1 vote was not counted',
    '          24 (77 %) normally skip phase 3',
    'latency   13 ms',
    'receipt   {"balance":1}',
    '',
  ])
  assert.equal(transactionRow(executed), [
    'abababab',
    'acct:a 3, acct:b 1',
    'slow, ballot 1',
    '77 %',
    '1a 1b 2 3a 3b',
    13,
    '{"balance":1}',
  ])
  assert.is(
    transactionLine(executed),
    'abababab · acct:a 3, acct:b 1 · slow, ballot 1 · score 77 % · 13 ms · {"balance":1}',
  )
})

test('transactions in other states show what is known', () => {
  assert.match(
    transactionText({ ...executed, receipt: { ok: false, reason: 'no money' } }, options),
    /^Failed .*\nstatus {4}ordered, but the state machine declined it\n[\s\S]*\nreason {4}no money\n$/,
  )
  assert.is(
    transactionText({ ...blank, status: 'rejected', reason: 'malformed' }, options),
    `Rejected ${ID}\nstatus    invalid, so it was never ordered\nreason    malformed\n`,
  )
  assert.is(transactionText({ ...blank, status: 'pending' }, options), `Pending ${ID}\nreceipt   not executed yet\n`)
  assert.match(
    transactionText({ ...executed, position: {}, receipt: { ok: true, result: null } }, options),
    /position {2}none \(no keys\)\n[\s\S]*receipt {3}done\n/,
  )
  assert.equal(transactionRow({ ...blank, status: 'pending' }).slice(1), [
    '',
    'pending',
    undefined,
    undefined,
    undefined,
    'not executed yet',
  ])
})

test('uncounted votes are told from those that disagree, and an earlier release still gives the percentage', () => {
  const lone = { ...executed, path: 'fast' as const, ballot: 0, votes: 24 }
  assert.match(transactionText(lone, options), '24 of 31 agree, and 7 votes were not counted\n')
  const { n: _, ...fromEarlierRelease } = { ...reported, path: 'fast' as const, ballot: 0 }
  assert.match(transactionText(fromEarlierRelease, options), 'by the votes alone · score 77 %\n')
})

test('further lines of a reason are indented, and a table joins them', () => {
  const failed = { ...executed, receipt: { ok: false as const, reason: 'expected a string\r\n\tat buyer\nExecuted\n' } }
  assert.match(transactionText(failed, options), /\nreason {4}expected a string\n {12}at buyer\n {10}Executed\n$/)
  assert.is(transactionRow(failed).at(-1), 'failed: expected a string at buyer Executed')
})

test('a table row marks a failed transaction', () => {
  const failed = { ...executed, receipt: { ok: false as const, reason: 'no money' } }
  assert.is(transactionRow(failed).at(-1), 'failed: no money')
})

test('terminal control characters are made harmless, and long text is truncated', () => {
  const hostile = { ...executed, receipt: { ok: false as const, reason: `\u001b[2J${'x'.repeat(300)}` } }
  for (const said of [transactionText(hostile, { color: false, width: 60 }), transactionLine(hostile)])
    assert.not.ok(said.includes('\u001b'))
  assert.ok(transactionLine(hostile).length < 200)
  const key = transactionText({ ...executed, position: { 'k\u0007\u202e': 1 } }, options)
  assert.match(key, /^position {2}k\ufffd\ufffd 1/m)
})

test('in a DOT tree, quotes in names do not end the label', () => {
  const node = {
    signer: 0,
    parent: null,
    children: [1],
    depth: 0,
    state: 'voted' as const,
    name: 'a"b\\',
    region: 'eu',
  }
  const dot = drawTreeDot({
    batchId: ID,
    ballot: 0,
    root: 0,
    depth: 1,
    nodes: [node, { ...node, signer: 1, parent: 0, children: [], adoptedBy: 0 }],
  })
  assert.match(dot, /^ {2}0 \[label="0\\na\\"b\\\\\\neu", tooltip="0 · [^\n]*voted"\]$/m)
  assert.match(dot, /^ {2}0 -> 1$/m)
  assert.match(dot, /^ {2}0 -> 1 \[style=dashed, constraint=false\]$/m)
})

test.run()
