/**
 * `musig tx …` against a small cluster: JSON output, exit codes, every way to submit a transaction,
 * and the rejection of bad input.
 */
// time limit: 300 s
import { existsSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import TxSubmit from '../../src/commands/tx/submit.js'
import { findId } from '../../src/lib/node/api/reads/response-builders.js'
import { longTest } from '../long-run.js'
import { waitAtNode } from '../wait-at-node.js'
import { LiveCluster, type TxDocument } from './live-cluster.js'
import { behindLosers } from './lossy-proxy.js'
import { jsonOf } from './musig.js'

const cluster = new LiveCluster()
test.before(() => cluster.up())
test.after(() => cluster.end())

const FIELDS = [
  'schema',
  'txId',
  'batchId',
  'position',
  'index',
  'status',
  'path',
  'ballot',
  'score',
  'votes',
  'receipt',
  'latencyMs',
  'phases',
  'verified',
  'n',
  'via',
]
const linesOf = (stdout: string) =>
  stdout
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as TxDocument & { line?: number; to?: number; summary?: Record<string, unknown> })

test('open and transfer print the JSON that scripts rely on, or readable text', async () => {
  const opened = await cluster.tx(['open', 'alice', '100'])
  assert.equal(Object.keys(opened).sort(), [...FIELDS].sort())
  assert.match(opened.txId, /^[0-9a-f]{64}$/)
  assert.match(opened.batchId, /^[0-9a-f]{64}$/)
  assert.equal(opened.position, { 'acct:alice': 1 })
  assert.is(opened.status, 'executed')
  assert.is(opened.verified, true)
  assert.is(opened.path, 'fast')
  assert.is(opened.ballot, 0)
  assert.is(opened.score, 1)
  assert.is(opened.votes, 4)
  assert.equal(opened.receipt, { ok: true, result: { account: 'alice', balance: 100 } })
  assert.ok(opened.latencyMs > 0)
  assert.equal(Object.keys(opened.phases).sort(), ['1a', '1b', '2'])
  await cluster.tx(['open', 'bob', '0', '--to', '3'])
  const { stdout, stderr } = await cluster.good(['tx', 'transfer', 'alice', 'acct:bob', '10'])
  assert.match(
    stdout,
    /^Executed [0-9a-f]{64}\nbatch +[0-9a-f]{64}\nposition +acct:alice 2, acct:bob 2\ndecided +fast path, .*\nscore +100 % .*\n +4 of 4 agree\n +4 \(100 %\) are enough to skip phase 3\nlatency /,
  )
  assert.match(stdout, /^receipt +\{"balances":\{"alice":90,"bob":10\}\}$/m)
  assert.is(stderr, '')
})

test('--no-verify believes one signer, and the result says so', async () => {
  const { txId, verified } = await cluster.tx(['submit', '--deps', 'unverified', '--no-verify'])
  assert.is(verified, false)
  assert.match((await cluster.good(['tx', 'show', txId, '--no-verify'])).stdout, /^verified +no, /m)
  assert.match((await cluster.good(['tx', 'show', txId])).stdout, /^verified +yes$/m)
})

test('the cluster’s client key is created on first use, is readable only by its owner, and is never printed', () => {
  const path = join(cluster.home, 'clusters', 'default', 'client.json')
  assert.is(statSync(path).mode & 0o777, 0o600)
  const { secretKey } = JSON.parse(readFileSync(path, 'utf8'))
  assert.match(secretKey, /^[0-9a-f]{64}$/)
  assert.not.ok(cluster.printed.includes(secretKey))
})

test('tx submit: the first example in its help works unchanged, and without a payload or keys the error says what to type', async () => {
  const [example = ''] = TxSubmit.examples as string[]
  const words = [...example.matchAll(/'([^']*)'|\S+/g)].map(([word, quoted]) => quoted ?? word)
  const account = (word: string) => word.replaceAll('alice', 'example')
  assert.is((await cluster.tx(words.slice(words.indexOf('submit')).map(account))).status, 'executed')
  await cluster.refused(['tx', 'submit'], 2, 'BAD_INPUT', /as in: musig tx open alice 100$/)
  assert.match((await cluster.musig(['tx', 'submit', 'hello'])).stderr, /musig tx open alice 100\n$/)
})

test('tx submit with keys and no payload orders an empty transaction, which changes no state', async () => {
  const { stdout, stderr } = await cluster.good(['tx', 'submit', '--deps', 'acct:nobody'])
  assert.match(stdout, /^Executed .*\nbatch .*\nposition +acct:nobody 1\ndecided .*\nscore +100 % /)
  assert.is(stderr, '')
  await cluster.refused(['query', 'acct:nobody'], 2, 'NOT_FOUND', /nothing at/)
  const piped = await cluster.good(['tx', 'submit', '--payload', '-', '--deps', 'acct:nobody'])
  assert.match(piped.stderr, /the payload is empty/)
})

longTest('a cluster with the first ledger version still needs a payload', async () => {
  const old = ['--cluster', 'old']
  await cluster.good(['cluster', 'up', '-n', '1', '--machine', 'ledger/1', ...old])
  try {
    await cluster.refused(
      ['tx', 'submit', '--deps', 'acct:alice', ...old],
      2,
      'BAD_INPUT',
      /^nothing to submit: .* as in: musig tx open alice 100/,
    )
    await cluster.refused(
      ['cluster', 'up', '--machine', 'ledger/2', ...old],
      2,
      'BAD_INPUT',
      /ledger\/1, not ledger\/2/,
    )
  } finally {
    await cluster.musig(['cluster', 'rm', ...old])
  }
})

test('tx open reports the default amount, and tx list names the filter that matched nothing', async () => {
  assert.match((await cluster.good(['tx', 'open', 'defaulted'])).stderr, /the default of 1000/)
  assert.is((await cluster.good(['tx', 'open', 'chosen', '1000'])).stderr, '')
  assert.match((await cluster.good(['tx', 'list', '--key', 'alice'])).stdout, /^No executed .* key “alice”.*acct:NAME/)
  const { transactions } = (await cluster.document(['tx', 'list', '--from', '0'])) as { transactions: TxDocument[] }
  const before = await cluster.good(['tx', 'list', '--from', '0', '--before', transactions.at(-1)?.txId ?? ''])
  assert.match(before.stdout, /^No transactions found before transaction [0-9a-f]{8}\.$/m)
})

test('a failed transaction exits with 1 and its receipt; a rejected transaction exits with 1 and the reason', async () => {
  const refused = await cluster.musig(['tx', 'transfer', 'alice', 'bob', '5000', '--json'])
  assert.is(refused.code, 1)
  const document = jsonOf(refused) as unknown as TxDocument
  assert.is(document.status, 'executed')
  assert.is(document.receipt?.ok, false)
  assert.match(document.receipt?.reason ?? '', /holds 90/)
  const text = await cluster.musig(['tx', 'transfer', 'alice', 'bob', '5000'])
  assert.is(text.code, 1)
  assert.match(text.stdout, /^Failed [0-9a-f]{64}$/m)
  const rejected = await cluster.musig(['tx', 'submit', 'hello', '--json'])
  assert.is(rejected.code, 1)
  const answer = jsonOf(rejected) as unknown as TxDocument
  assert.is(answer.status, 'rejected')
  assert.is(answer.batchId, null)
  assert.is(answer.verified, false)
  assert.match(answer.reason ?? '', /not JSON/)
  assert.match(
    (await cluster.musig(['tx', 'submit', 'hello'])).stdout,
    /^Rejected [0-9a-f]{64}\nstatus +not definite, so it may still be executed\nverified +no.*\nreason +not JSON/,
  )
})

test('submit: keys are sorted, made unique and normalised; the payload comes as an argument, from a file or from stdin', async () => {
  const payload = '{"op":"transfer","from":"alice","to":"bob","amount":1}'
  const composed = await cluster.tx([
    'submit',
    payload,
    '--deps',
    'e\u0301t\u00e9,acct:bob,acct:alice',
    '--deps',
    'acct:alice',
  ])
  assert.equal(Object.keys(composed.position).sort(), ['acct:alice', 'acct:bob', '\u00e9t\u00e9'])
  const file = cluster.file('payload.json', payload)
  assert.is((await cluster.tx(['submit', '--payload', file, '--deps', 'acct:alice,acct:bob'])).receipt?.ok, true)
  const piped = await cluster.document(['tx', 'submit', '--payload', '-', '--deps', 'acct:alice,acct:bob'], payload)
  assert.is((piped['receipt'] as { ok: boolean }).ok, true)
  const missing = await cluster.musig(['tx', 'submit', payload, '--deps', 'acct:alice', '--json'])
  assert.is(missing.code, 1)
  assert.match(String(jsonOf(missing)['reason']), /acct:bob/)
})

test('--wait none returns at once, and show reports the result', async () => {
  const taken = await cluster.tx(['open', 'later', '1', '--wait', 'none'])
  assert.is(taken.status, 'pending')
  for (let i = 0; i < 50; i++) {
    const shown = await cluster.tx(['show', taken.txId])
    if (shown.status === 'executed') return
  }
  assert.unreachable('never executed')
})

test('--as signs with a key of the keyring: only its owner may take from an account', async () => {
  await cluster.good(['keys', 'gen', '--kind', 'client', '--name', 'bank', '--insecure'])
  await cluster.good(['keys', 'gen', '--name', 'notary', '--insecure'])
  await cluster.tx(['open', 'vault', '50', '--as', 'bank'])
  const stolen = await cluster.musig(['tx', 'transfer', 'vault', 'alice', '1', '--json'])
  assert.is(stolen.code, 1)
  assert.is((await cluster.tx(['transfer', 'vault', 'alice', '1', '--as', 'bank'])).receipt?.ok, true)
  await cluster.refused(['tx', 'open', 'x', '--as', 'notary'], 2, 'BAD_INPUT', /signer’s key/)
  await cluster.refused(['tx', 'open', 'x', '--as', 'nobody'], 2, 'NOT_FOUND', /no key “nobody”.*bank/)
})

test('--batch: keys that look the same are one key, and trimmed lines are reported', async () => {
  const payload = '{"op":"transfer","from":"alice","to":"bob","amount":1}'
  const lines = [
    ['acct:alice', 'acct:bob'],
    ['acct:alice ', '\u00a0acct:bob'],
  ].map((deps) => JSON.stringify({ deps, payload }))
  const { stdout, stderr } = await cluster.good(
    ['tx', 'submit', '--batch', '-', '--json'],
    `\ufeff${lines.join('\r\n')}\r\n`,
  )
  const positions = stdout
    .split('\n')
    .slice(0, 2)
    .map((line) => Object.keys(JSON.parse(line).position).sort())
  assert.equal(positions, [
    ['acct:alice', 'acct:bob'],
    ['acct:alice', 'acct:bob'],
  ])
  assert.match(stderr, /white space around dependency keys was removed in line 2\n/)
})

test('--batch: the rows of a table are operations, and nothing is sent if one is wrong', async () => {
  const flags = ['--field', 'op=open', '--number', 'amount']
  const wrong = cluster.file('wrong.csv', 'account;amount\r\n007;5\r\n008;five\r\n')
  await cluster.refused(['tx', 'submit', '--batch', wrong, ...flags], 2, 'BAD_INPUT', /wrong\.csv, row 3: “five”/)
  await cluster.good(['tx', 'submit', '--batch', '-', ...flags], 'account;amount\r\n007;5\r\n')
  assert.match((await cluster.good(['query', 'acct:007'])).stdout, /\b5\b/)
})

test('--batch submits through all signers, and prints a line for each transaction and then the totals', async () => {
  const input = [
    '{"op":"open","account":"b1","amount":5}',
    '',
    '{"deps":["acct:b2"],"payload":{"op":"open","account":"b2","amount":5}}',
    '{"deps":["acct:b3"],"payload":"{\\"op\\":\\"open\\",\\"account\\":\\"b3\\",\\"amount\\":5}"}',
    '{"op":"open","account":"alice","amount":5}',
    '{"deps":[],"payload":"nonsense"}',
  ].join('\n')
  const outcome = await cluster.musig(['tx', 'submit', '--batch', '-', '--json', '--to', 'any'], { input })
  assert.is(outcome.code, 1, outcome.stderr)
  const lines = linesOf(outcome.stdout)
  assert.is(lines.length, 6)
  const { summary } = lines.pop() ?? {}
  assert.is(summary?.['sent'], 5)
  assert.is(summary?.['accepted'], 3)
  assert.is(summary?.['refused'], 1)
  assert.is(summary?.['rejected'], 1)
  assert.is(summary?.['failed'], 0)
  // The line numbers are those of the file, which has one empty line.
  assert.equal(lines.map(({ line }) => line).sort(), [1, 3, 4, 5, 6])
  assert.equal(lines.map(({ to }) => to).sort(), [0, 0, 1, 2, 3])
  const transfer = '{"op":"transfer","from":"alice","to":"bob","amount":1}'
  const file = cluster.file('many.json', `[${[transfer, transfer, transfer].join(',\n')}]`)
  const text = await cluster.good(['tx', 'submit', '--batch', file, '--again'])
  assert.match(text.stdout, /^line +via +transaction +position +path +score +phases +ms +outcome$/m)
  assert.match(text.stdout, /3 sent in [\d.]+ s: 3 succeeded/)
})

test('--batch: errors come first with their line numbers, however many lines succeeded; --rest saves those transactions', async () => {
  const lines = Array.from({ length: 50 }, (_, i) => `{"op":"open","account":"well${i}","amount":1}`)
  lines[44] = '{"op":"transfer","from":"alice","to":"bob","amount":77777}'
  lines[47] = '{"deps":["k"],"payload":"nonsense"}'
  const [file, rest] = [cluster.file('wrong.jsonl', lines.join('\n')), join(cluster.folder, 'rest.jsonl')]
  const outcome = await cluster.musig(['tx', 'submit', '--batch', file, '--rest', rest, '--to', 'any'])
  assert.is(outcome.code, 1)
  const [, first, second] = outcome.stdout.split('\n')
  assert.match(first ?? '', /^ *45 +\d +[0-9a-f]{8} .*holds/, outcome.stdout)
  assert.match(second ?? '', /^ *48 +\d +[0-9a-f]{8} .*not JSON/, outcome.stdout)
  assert.match(
    outcome.stdout,
    /50 sent in [\d.]+ s: 48 succeeded, 1 failed \(ordered, but declined by the state machine\), 1 rejected, but not definitely \(they may still be executed\)\n/,
  )
  const [failed, rejected = '', ...others] = readFileSync(rest, 'utf8').trimEnd().split('\n')
  assert.equal([failed, Object.keys(JSON.parse(rejected)), others], [lines[44], ['transaction'], []])
  await cluster.refused(
    ['tx', 'submit', '--batch', file, '--rest', rest],
    2,
    'ALREADY_EXISTS',
    /rest.jsonl is not empty; .*submit it first/,
  )
  writeFileSync(rest, '{"op":"transfer","from":"alice","to":"bob","amount":1}')
  // The second command finds the file gone, so the transfer is submitted only once.
  const both = await Promise.all([0, 1].map(() => cluster.process(['tx', 'submit', '--batch', rest, '--rest', rest])))
  assert.equal(both.map(({ code }) => code).sort(), [0, 2])
  assert.not.ok(existsSync(rest))
})

test('an operation that lacks a key is rejected before it is sent, so the rejection is definite', async () => {
  const payload = '{"op":"transfer","from":"alice","to":"bob","amount":1}'
  const single = await cluster.musig(['tx', 'submit', payload, '--deps', 'acct:alice'])
  assert.match(single.stdout, /never ordered.*“acct:bob” is touched/s)
  const input = `{"deps":["acct:alice"],"payload":${payload}}`
  const batch = await cluster.musig(['tx', 'submit', '--batch', '-', '--again'], { input })
  assert.match(batch.stdout, /“acct:bob” is touched.*1 rejected \(invalid, never ordered\)/s)
  assert.equal([single.code, batch.code], [1, 1])
})

test('a rejection is not definite if the first signer may hold the transaction, and --rest keeps its id', async () => {
  const hangsUp = () => createServer((request) => request.resume().on('end', () => request.socket.destroy()))
  const end = await behindLosers(cluster.home, 'cut', (_, signer) => (signer === 0 ? hangsUp() : undefined))
  const file = cluster.file('invalid.jsonl', '{"deps":["k"],"payload":"nonsense"}')
  try {
    for (const flags of [['--no-verify'], []]) {
      const submit = (...args: string[]) =>
        cluster.musig(['tx', 'submit', ...args, '--to', '0', '--cluster', 'cut', ...flags])
      const rest = join(cluster.folder, `uncertain${flags.length}.jsonl`)
      const { code, stdout } = await submit('--batch', file, '--rest', rest, '--json')
      assert.is(code, 1, stdout)
      const saved = readFileSync(rest, 'utf8')
      assert.equal(Object.keys(JSON.parse(saved)), ['transaction'])
      assert.match(stdout, /"status":"rejected".*"definite":false/)
      assert.match((await submit('--batch', rest, '--rest', rest)).stdout, /s: 1 rejected, but not definitely/)
      assert.is(readFileSync(rest, 'utf8'), saved)
      await cluster.musig(['tx', 'submit', '--batch', rest, '--rest', rest, ...flags])
      assert.is(readFileSync(rest, 'utf8'), saved, 'also if every signer responds the next time')
      assert.match((await submit('nonsense')).stdout, /^status +not definite, so it may still be executed$/m)
    }
  } finally {
    end()
  }
})

longTest('--batch: lost transactions are resubmitted, and none is executed twice', async () => {
  const end = await behindLosers(cluster.home, 'losing')
  await cluster.tx(['open', 'purse', '1000'])
  await cluster.tx(['open', 'till', '0'])
  const input = '{"op":"transfer","from":"purse","to":"till","amount":1}\n'.repeat(60)
  const { code, stdout } = await cluster.musig(['tx', 'submit', '--batch', '-', '--json', '--cluster', 'losing'], {
    input,
  })
  end()
  assert.is(code, 0, stdout)
  assert.match(String((await cluster.good(['query', 'acct:till'])).stdout), /60/)
})

test('conflicting transactions through all signers at once get one order at every signer, some by the slow path', async () => {
  const { slow, all } = await cluster.quarrel()
  for (const { phases, ballot, score } of slow) {
    assert.ok(ballot >= 0)
    assert.ok(score <= 1)
    assert.ok('1a' in phases)
  }
  const client = cluster.client()
  const places = await Promise.all(
    [0, 1, 2, 3].map((from) =>
      Promise.all(all.map(async ({ txId }) => (await waitAtNode(client, txId, from)).position)),
    ),
  )
  client.close()
  for (const seen of places) assert.equal(seen, places[0])
})

test('show accepts a prefix of six or more digits and saves the certificate; list and watch report transactions', async () => {
  // `tx list` reads from signer 0.
  const { txId } = await cluster.tx(['open', 'shown', '1', '--to', '0'])
  assert.is((await cluster.tx(['show', txId.slice(0, 8).toUpperCase()])).txId, txId)
  const file = join(cluster.folder, 'certificate.json')
  await cluster.good(['tx', 'show', txId, '--certificate', file])
  assert.ok(existsSync(file))
  assert.is(JSON.parse(readFileSync(file, 'utf8')).certificate.type, 'fast')
  const { transactions } = (await cluster.document(['tx', 'list', '--limit', '3'])) as unknown as {
    transactions: TxDocument[]
  }
  assert.match((await cluster.good(['tx', 'list'])).stdout, /^transaction +batch +position +path/)
  assert.is(transactions.length, 3)
  assert.is(transactions[0]?.txId, txId)
  const watching = cluster.process(['tx', 'watch', '--limit', '1', '--json', '--from', '0'])
  let ended = false
  void watching.then(() => {
    ended = true
  })
  // `tx watch` receives only transactions that are executed after it has subscribed.
  const sent: string[] = []
  while (!ended) {
    sent.push((await cluster.tx(['open', `watched-${sent.length}`, '1', '--to', '0'])).txId)
    await Promise.race([watching, sleep(500)])
  }
  const heard = await watching
  assert.is(heard.code, 0, heard.stderr)
  const [line, ...more] = linesOf(heard.stdout)
  assert.is(more.length, 0)
  assert.is(line?.schema, 1)
  assert.ok(sent.includes(line?.txId ?? ''))
})

test('show says what a transaction was, and watch filters from the start or fails on a gap', async () => {
  const submitted = await cluster.tx(['open', 'filtered', '7'])
  assert.not('payload' in submitted)
  assert.match(
    (await cluster.good(['tx', 'show', submitted.txId])).stdout,
    /^sender +[0-9a-f]{64}\ntime +20\d\d-\S+Z \(not verified\)\npayload +\{.*"account":"filtered"/m,
  )
  const watch = ['tx', 'watch', '--limit', '1', '--json', '--key', 'acct:none', '--prefix', 'acct:filt', '--after']
  const { stdout } = await cluster.good([...watch, 'start'])
  const { txId, json, verified } = JSON.parse(stdout)
  assert.equal([txId, json, verified], [submitted.txId, { op: 'open', account: 'filtered', amount: 7 }, true])
  const gap = await cluster.musig([...watch, `0-~${'f'.repeat(32)}`, '--fail-on-gap'])
  assert.is(gap.code, 2)
  assert.match(gap.stdout + gap.stderr, /may have missed transactions/)
})

test('query --watch prints what query prints until Ctrl-C, and takes no listing', async () => {
  const path = ['query', 'acct:filtered']
  const { code, stdout } = await cluster.process([...path, '--watch', '--json'], { stopAt: /"proof"/, stopAfterMs: 0 })
  const { value, verified } = JSON.parse(stdout)
  assert.equal([code, value, verified], [0, JSON.parse((await cluster.good(path)).stdout), true])
  await cluster.refused(['query', 'accounts', '--watch'], 2, 'BAD_INPUT', /follows one key/)
})

test('ids that are too short, not hex, unknown or ambiguous give errors', async () => {
  await cluster.refused(['tx', 'show', 'abcde'], 2, 'BAD_INPUT', /“abcde” is too short.*6/)
  await cluster.refused(['tx', 'show', 'alice!'], 2, 'BAD_INPUT', /not a transaction id/)
  await cluster.refused(['tx', 'show', '0'.repeat(20)], 2, 'NOT_FOUND', /no transaction 0+ is known here/)
  const ids = ['abcdef01', 'abcdef02'].map((start) => start.padEnd(64, '0'))
  assert.throws(() => findId(ids, 'abcdef', 'transaction'), /ambiguous: 2 transaction ids begin with it/)
  assert.is(findId(ids, 'abcdef02', 'transaction'), ids[1])
})

test('bad input ends in one line and exit code 2', async () => {
  await cluster.refused(['tx', 'open', 'x', '--to', '4'], 2, 'BAD_INPUT', /no signer 4.*0 to 3/)
  await cluster.refused(['tx', 'open', 'x', '--cluster', 'nowhere'], 2, 'NOT_FOUND', /no cluster “nowhere”/)
  await cluster.refused(['tx', 'open', 'x', 'many'], 2, 'BAD_INPUT', /“many” is not a whole number/)
  await cluster.refused(['tx', 'open', 'no spaces'], 2, 'BAD_INPUT', /name/)
  await cluster.refused(['tx', 'transfer', 'alice', 'bob', '0'], 2, 'BAD_INPUT', /above 0/)
  await cluster.refused(['tx', 'put', 'doc:1', '{}'], 2, 'BAD_INPUT', /runs the ledger machine/)
  await cluster.refused(['tx', 'put', 'doc:1', '{'], 2, 'BAD_INPUT', /the document is not JSON/)
  await cluster.refused(['tx', 'submit'], 2, 'BAD_INPUT', /nothing to submit: give a payload/)
  await cluster.refused(['tx', 'submit', 'a', '--payload', 'b'], 2, 'BAD_INPUT', /one of: a payload/)
  await cluster.refused(['tx', 'submit', 'a', '--deps', 'k'.repeat(129)], 2, 'BAD_INPUT', /1 to 128/)
  await cluster.refused(['tx', 'submit', '--payload', '/does/not/exist'], 2, 'BAD_INPUT', /cannot read/)
  await cluster.refused(
    ['tx', 'submit', '--batch', '-'],
    2,
    'BAD_INPUT',
    /line 2: .*needs a “payload” or an “op”/,
    '{"op":"open","account":"z"}\n{}'.replace('"z"', '"z","amount":1'),
  )
  await cluster.refused(['tx', 'submit', '--batch', '-'], 2, 'BAD_INPUT', /holds no transactions/, '\n')
})

test('a timeout gives exit code 3, says that the outcome is unknown, and prints the id to query', async () => {
  const outcome = await cluster.musig(['tx', 'open', 'hurried', '1', '--timeout', '1'])
  assert.is(outcome.code, 3, outcome.stdout)
  const [, id] = /may have happened; ask again with: musig tx show ([0-9a-f]{64})/.exec(outcome.stderr) ?? []
  assert.ok(id, outcome.stderr)
  for (let i = 0; i < 50; i++) if ((await cluster.tx(['show', id ?? ''])).status === 'executed') return
  assert.unreachable('never executed')
})

longTest('--batch: Ctrl-C stops sending, and unsent transactions are reported only as not sent', async () => {
  const input = Array.from({ length: 5000 }, (_, i) => `{"op":"open","account":"many${i}","amount":1}`).join('\n')
  const { code, stdout, stderr } = await cluster.process(['tx', 'submit', '--batch', '-', '--json'], {
    input,
    stopAt: /"line":50,/,
    stopAfterMs: 0,
  })
  assert.is(code, 130)
  const lines = linesOf(stdout)
  const sent = Number(lines.pop()?.summary?.['sent'])
  assert.is(lines.length, sent)
  assert.is(stderr, `Stopped: ${5000 - sent} of 5000 transactions were not sent\n`)
})

test('a cluster that is down cannot be reached: exit 3', async () => {
  await cluster.good(['cluster', 'down'])
  await cluster.refused(['tx', 'list'], 3, 'UNREACHABLE', /is the cluster up\?/)
  await cluster.refused(['tx', 'open', 'x', '1'], 3, 'UNREACHABLE', /is the cluster up\?/)
  await cluster.refused(['tx', 'watch'], 3, 'UNREACHABLE', /is the cluster up\?/)
  const batch = await cluster.musig(['tx', 'submit', '--batch', '-', '--json'], {
    input: '{"op":"open","account":"z","amount":1}',
  })
  assert.is(batch.code, 3)
  assert.is(linesOf(batch.stdout).at(-1)?.summary?.['failed'], 1)
  const input = '{"op":"open","account":"z","amount":1}\n'.repeat(50)
  const { code, stdout, stderr } = await cluster.musig(['tx', 'submit', '--batch', '-'], { input })
  assert.is(code, 3)
  assert.is(stdout, '')
  assert.match(
    stderr,
    /^Submit transactions\nError: nothing was sent: cannot reach any of 4 signers: connection refused \(ECONNREFUSED\); is the cluster up\?\n$/,
  )
})

test.run()
