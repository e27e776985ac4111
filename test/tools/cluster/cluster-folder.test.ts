/** A cluster.json of release 0.1.0 is read, and written again without a loss. */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { ClusterFolder } from '../../../src/lib/tools/cluster/cluster-folder.js'

const RELEASED = {
  schema: 1,
  id: 'c1'.repeat(32),
  name: 'default',
  n: 1,
  manifest: 'manifest.json',
  epochs: [],
  tokenFile: 'token',
  addresses: 'addresses.json',
  pack: 1,
  apart: [],
  batchSize: 100,
  snapshotEvery: 0,
  signers: [
    {
      index: 0,
      name: 'signer-0',
      publicKey: 'a1'.repeat(48),
      url: 'http://127.0.0.1:7340',
      key: 'signers/0/key.json',
      store: 'signers/0/store',
      log: 'logs/0.log',
      pid: null,
      joinedIn: null,
      evictedIn: null,
    },
  ],
  peers: [],
  liars: [],
  createdAt: '2026-01-01T00:00:00.000Z',
}

const home = mkdtempSync(join(tmpdir(), 'musig-cluster-folder-'))
const folder = new ClusterFolder(home, 'default')

test.before.each(() => {
  mkdirSync(folder.path, { recursive: true, mode: 0o700 })
  writeFileSync(folder.file, JSON.stringify(RELEASED))
})
test.after(() => rmSync(home, { recursive: true }))

test('rewriting the file keeps every field', async () => {
  await folder.write(folder.read())
  assert.equal(JSON.parse(readFileSync(folder.file, 'utf8')), { ...RELEASED, archive: [] })
})

test('archive signers are stored', async () => {
  await folder.write({ ...folder.read(), archive: [0] })
  assert.equal(folder.read().archive, [0])
})

test.run()
