// runs in CI
/** In a node's runtime, a query at a limit is complete, and one above it is an error. */

import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { MusigError } from '../../../../src/lib/base/errors.js'
import type { StoredEntry } from '../../../../src/lib/protocol/machines/keyed-state-machine.js'
import { OWN_WORK } from '../../../../src/lib/system/caller.js'
import { codeOf, openValues, startPooled } from './runtime-bench.js'

const SOURCE = `export const apply = () => ({ ok: true })
export const keysOf = (path) => JSON.parse(path)
export function query(path, values) {
  const { answer = 'size' } = JSON.parse(path)
  if (answer === 'error') throw new Error('no such report')
  return { size: values.size, large: 'x'.repeat(4 * 1024 * 1024), map: [values] }[answer]
}`

test('a query that exceeds a limit or throws names the cause, and the next one is answered', async () => {
  const values = await openValues()
  const small = Array.from({ length: 10_001 }, (_, i): StoredEntry => [`a${i}`, '1'])
  const large = Array.from({ length: 17 }, (_, i): StoredEntry => [`b${i}`, `"${'x'.repeat(1_000_000)}"`])
  await values.startFrom('1'.repeat(64), () => [small, large])
  const runtime = await startPooled(await codeOf(SOURCE), { values })
  const ask = (range: object) =>
    runtime
      .query(JSON.stringify(range), undefined, OWN_WORK)
      .catch(({ code, message }: MusigError) => `${code} ${message}`)
  const failures: [object, string][] = [
    [{ prefix: 'a' }, 'reads more than 10000 keys'],
    [{ prefix: 'a', limit: 10_001 }, 'from 1 to 10000'],
    [small.map(([key]) => key), 'at most 10000 keys'],
    [{ prefix: 'b' }, 'reads more than 16777216 bytes'],
    [{ prefix: '\ud83d' }, 'half a surrogate pair'],
    [{ prefix: 'a0', answer: 'large' }, 'more than 4194304 bytes'],
    [{ prefix: 'a0', answer: 'map' }, 'contains a Map'],
    [{ prefix: 'a0', answer: 'error' }, 'no such report'],
  ]
  try {
    for (const [range, cause] of failures)
      assert.match(String(await ask(range)), new RegExp(`^MACHINE_FAILED .*${cause}`))
    assert.is(await ask({ prefix: 'a', after: 'a0' }), 10_000)
    assert.is(await ask({ prefix: 'a', limit: 10_000 }), 10_000)
    assert.is(await ask({ prefix: 'a0', answer: 'none' }), undefined)
    const keys = large.slice(0, 8).map(([key]) => key)
    const answers = await Promise.all(Array.from({ length: 17 }, () => ask(keys)))
    for (const answer of answers) assert.match(String(answer), /^(8$|BUSY .* bytes of queries in flight)/)
    assert.is(new Set(answers).size, 2)
    assert.is(await ask(keys), 8)
  } finally {
    await runtime.close()
  }
})

test('a query without keysOf gets all the keys of a prefix, or fails', async () => {
  const values = await openValues()
  await values.startFrom('1'.repeat(64), () => [Array.from({ length: 10_001 }, (_, i): StoredEntry => [`a${i}`, '1'])])
  const source = 'export const apply = () => ({ ok: true }), query = (path, values) => values.size'
  const runtime = await startPooled(await codeOf(source), { values })
  try {
    assert.equal(
      [
        await runtime.query('a2', undefined, OWN_WORK),
        await runtime.query('a2*', undefined, OWN_WORK),
        await runtime.query('a*,a0', undefined, OWN_WORK),
      ],
      [1, 1111, 10_000],
    )
    assert.match(await runtime.query('a*', undefined, OWN_WORK).then(String, String), 'reads more than 10000 keys')
  } finally {
    await runtime.close()
  }
})

test.run()
