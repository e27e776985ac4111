import { createHash } from 'node:crypto'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SetDigest } from '../../src/lib/base/set-digest.js'

const sha256 = (text: string) => createHash('sha256').update(text).digest('hex')
const ids = Array.from({ length: 3000 }, (_, i) => sha256(String(i)))

function digestOf(some: string[]) {
  const set = new SetDigest()
  for (const id of some) set.add(id)
  return set.digest
}

/** The definition in protocol/epochs.md, written without any caching. */
function expected(some: string[], prefix = 0): string {
  const groups = [...new Set(some.map((id) => id.slice(0, Math.max(2, prefix + 1))))]
  const children =
    prefix === 3
      ? some
      : groups.map((group) =>
          expected(
            some.filter((id) => id.startsWith(group)),
            group.length,
          ),
        )
  return sha256([...children].sort().join(''))
}

test('the digest follows its definition, whatever the order of the ids', () => {
  assert.is(digestOf([]), sha256(''))
  assert.is(digestOf(ids), expected(ids))
  assert.is(digestOf([...ids].reverse()), expected(ids))
})

test('the digest follows ids that are added after it was read or partly computed', () => {
  const set = new SetDigest()
  const seen = new Set<string>()
  ids.forEach((id, i) => {
    set.add(id)
    let steps = 3
    if (i % 100 === 0) set.hash(() => steps-- === 0)
    if (i % 7 === 0) seen.add(set.digest)
  })
  assert.is(seen.size, Math.ceil(ids.length / 7))
  assert.is(set.digest, expected(ids))
})

test.run()
