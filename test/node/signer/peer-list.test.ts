// runs in CI
/** The list of admitted peers in the access file. */
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { addPeer, addToken, readAccess, removeAccess } from '../../../src/lib/node/api/access/token-file.js'
import { watchPeerList } from '../../../src/lib/node/api/access/token-registry.js'
import { Bench } from '../../commands/musig.js'
import { until } from '../../until.js'

const bench = new Bench()
const KEY = 'ab'.repeat(32)
const failureOf = (work: Promise<unknown>) => work.then(() => 'no failure', String)

test.after(() => bench.remove())

test('peers and tokens share a file and its names, and a file without peers has no such field', async () => {
  const file = join(bench.folder, 'shared.json')
  assert.is(await addPeer(file, 'audit', ` "0x${KEY.toUpperCase()}",`), KEY)
  await addToken(file, { name: 'alice', role: 'read' })
  assert.equal(readAccess(file).peers, [{ name: 'audit', key: KEY }])
  assert.match(await failureOf(addPeer(file, 'again', KEY)), 'already lists this key, as “audit”')
  assert.match(await failureOf(addPeer(file, 'alice', 'cd'.repeat(32))), 'already has a token')
  assert.match(await failureOf(addToken(file, { name: 'audit', role: 'read' })), 'already has a peer key')
  assert.match(await failureOf(addPeer(file, 'short', 'abcd')), 'has 4 digits, not 64')
  assert.is(await removeAccess(file, 'audit'), 'peer')
  assert.equal(Object.keys(JSON.parse(readFileSync(file, 'utf8'))), ['schema', 'tokens'])
  assert.is(await removeAccess(file, 'alice'), 'token')
})

test('a new origin cannot be a pattern, but a file that has one still opens', async () => {
  const file = join(bench.folder, 'origins.json')
  const add = (...origins: string[]) => addToken(file, { name: 'shop', role: 'read', origins })
  for (const origin of ['https://*.example', 'https://*', 'https://.example', 'https://a.example,b.example'])
    assert.match(await failureOf(add(origin)), 'origins are not patterns')
  await add('https://shop.example', 'http://[::1]:8080', 'http://localhost:3000', 'https://xn--bcher-kva.example')
  writeFileSync(file, readFileSync(file, 'utf8').replace('shop.example', '*.example'))
  assert.is(readAccess(file).tokens[0]?.origins?.[0], 'https://*.example')
})

test('a file that is deleted, damaged or replaced by one without peers admits nobody', async () => {
  await Promise.all(
    [undefined, '{"schema":', '{"schema":1,"tokens":[]}'].map(async (content, i) => {
      const file = join(bench.folder, `changed-${i}.json`)
      await addPeer(file, 'audit', KEY)
      const list = watchPeerList(file, () => {})
      assert.ok(list.has(KEY))
      if (content === undefined) rmSync(file)
      else writeFileSync(file, content)
      await until('the peer is not admitted', () => !list.has(KEY))
    }),
  )
})

test.run()
