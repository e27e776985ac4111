import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { grantsIn, mayRead } from '../../../src/lib/protocol/machines/grants.js'

const [ALICE, BOB] = ['a'.repeat(64), 'b'.repeat(64)]

test('a grant covers its path, or every path and listing under its prefix', () => {
  const grants = ['account:al', 'inv:al:*']
  for (const path of ['account:al', 'inv:al:', 'inv:al:1', 'inv:al:*', 'inv:al:2030*', 'inv:al:*,inv:al:7'])
    assert.ok(mayRead(ALICE, grants, path), path)
  for (const path of ['', '*', 'account:alf', 'account:al*', 'inv:al', 'inv:al*', 'inv:*,inv:al:', 'INV:al:1'])
    assert.not.ok(mayRead(ALICE, grants, path), path)
})

test('the prefix of a customer named “musig” covers neither timers nor the grants of others', () => {
  const reserved = ['musig:timer:bob', `musig:reader:${BOB}`, 'musig:*', 'musig:t*', 'musig:*,musig:s', 'musig:timer:*']
  for (const path of [...reserved, 'm*']) {
    assert.not.ok(mayRead(ALICE, ['musig:*', 'm*', 'musig:timer*'], path), path)
    assert.ok(mayRead(ALICE, ['*'], path), path)
  }
  for (const path of ['musig:1', 'musig:t', 'musig:invoice:*']) assert.ok(mayRead(ALICE, ['musig:*'], path), path)
  for (const grant of ['musig:timer:*', 'musig:timer:al']) assert.ok(mayRead(ALICE, [grant], 'musig:timer:al'), grant)
})

test('users may read their own grants and those of all users', () => {
  const readable = [ALICE, 'all', BOB, '*', `${ALICE}*`].filter((end) => mayRead(ALICE, [], `musig:reader:${end}`))
  assert.equal(readable, [ALICE, 'all'])
})

test('whatever is malformed grants nothing', () => {
  const malformed = ['', 'inv:*,a:*', 'inv:*,a', '**', '\ud83d*', 'x'.repeat(999), 1, null, ['*'], { prefix: '' }]
  assert.equal(grantsIn(JSON.stringify([...malformed, 'a', 'b*', '*'])), ['a', 'b*', '*'])
  for (const value of [undefined, '*', { 0: '*' }, Array(257).fill('*')])
    assert.equal(grantsIn(JSON.stringify(value)), [])
})

test.run()
