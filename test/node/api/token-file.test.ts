// runs in CI
/** Concurrent changes to the files that signers follow, and what a signer makes of a bad file. */
import { chmodSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { digestOfToken } from '../../../src/lib/node/api/access/token-digests.js'
import { addPeer, addToken, readAccess, removeAccess } from '../../../src/lib/node/api/access/token-file.js'
import { TokenRegistry } from '../../../src/lib/node/api/access/token-registry.js'
import { WatchedFile } from '../../../src/lib/system/watched-file.js'
import { writeGenesisFiles } from '../../../src/lib/tools/cluster/deployment/genesis-manifest.js'
import { until } from '../../until.js'
import { testCluster } from '../links/mesh.js'

const folder = mkdtempSync(join(tmpdir(), 'musig-access-'))
test.after(() => rmSync(folder, { recursive: true }))

test('concurrent additions and revocations all take effect', async () => {
  const file = join(folder, 'concurrent.json')
  const add = (name: string) => addToken(file, { name, role: 'read' })
  await Promise.all(['a', 'b', 'c', 'd'].map(add))
  await Promise.all([
    ...['a', 'b', 'c'].map((name) => removeAccess(file, name)),
    add('e'),
    addPeer(file, 'p', 'ab'.repeat(32)),
  ])
  const { tokens, peers } = readAccess(file)
  assert.equal(
    [...tokens, ...peers].map(({ name }) => name),
    ['d', 'e', 'p'],
  )
  const twins = await Promise.allSettled([add('twin'), add('twin')])
  assert.equal(twins.map(({ status }) => status).sort(), ['fulfilled', 'rejected'])
  assert.equal(readdirSync(folder), ['concurrent.json'])
})

test('of two manifests that are created in one folder at once, one is refused', async () => {
  const results = await Promise.allSettled(
    [1, 2].map((n) => writeGenesisFiles(join(folder, 'genesis'), testCluster(n).manifest, [])),
  )
  assert.equal(results.map(({ status }) => status).sort(), ['fulfilled', 'rejected'])
})

test('a missing access file causes one warning, at the start or when it disappears', async () => {
  const file = join(folder, 'missing.json')
  const warnings: string[] = []
  const registry = new TokenRegistry(file, (message) => warnings.push(message))
  assert.match(warnings.join(), `${file} does not exist`)
  const digest = digestOfToken(await addToken(file, { name: 'a', role: 'read' }), new Uint8Array(32))
  await until('the token is accepted', () => registry.find(digest) !== undefined)
  rmSync(file)
  await until('the token is rejected', () => registry.find(digest) === undefined)
  assert.equal(warnings, [warnings[0], warnings[0]])
})

// Root can read every file, so the reader decides here whether the file is readable.
test('a change of mode is noticed, and a failed read is repeated although the file is unchanged', async () => {
  const file = join(folder, 'watched.json')
  writeFileSync(file, '', { mode: 0o600 })
  let [isReadable, reads, failures] = [true, 0, 0]
  const read = () => {
    reads++
    if (!isReadable) throw new Error('permission denied')
    return 'content'
  }
  const watched = new WatchedFile(file, read, () => `failure ${++failures}`)
  isReadable = false
  chmodSync(file, 0)
  await until('the read is repeated', () => watched.content === 'failure 1' && reads > 2)
  isReadable = true
  await until('the file is accepted', () => watched.content === 'content')
  assert.is(failures, 1)
})

test.run()
