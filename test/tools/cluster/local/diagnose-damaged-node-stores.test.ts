/** Which errors in a log let `cluster up` continue without a signer. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { ClusterFolder, type ClusterRecord } from '../../../../src/lib/tools/cluster/cluster-folder.js'
import { damagedNodes } from '../../../../src/lib/tools/cluster/local/diagnose-damaged-node-stores.js'

const home = mkdtempSync(join(tmpdir(), 'musig-damaged-'))
const folder = new ClusterFolder(home, 'default')
mkdirSync(folder.path, { recursive: true })
test.after(() => rmSync(home, { recursive: true }))

const signers = Array.from({ length: 12 }, (_, index) => {
  return { index, key: `signers/${index}/key.json`, store: `signers/${index}/store`, log: 'log', evictedIn: null }
})
const record = {
  name: 'default',
  signers,
  peers: [],
  n: 12,
  pack: 12,
  apart: [],
  liars: [],
} as unknown as ClusterRecord

function messagesAfter(line: string): string[] {
  writeFileSync(folder.resolve('log'), `${line}\n`)
  return damagedNodes(folder, record, [{ pid: 0, name: '0-11', ended: true, logBegin: 0 }]).map(
    ({ message }) => message,
  )
}

test('an error that names a file of one signer leaves out that signer, without advice to delete', () => {
  const [key, store] = [folder.resolve('signers/1/key.json'), folder.resolve('signers/1/store')]
  for (const line of [
    `Error: ${key} is not JSON`,
    `Error: the store's head ${key}.ffa01b35.history cannot be read`,
    `Error: the store in ${store} belongs to another signer`,
    `Error: Path is a directory: ${store}/index`,
    JSON.stringify({ level: 60, code: 'STORE_FAILED', msg: `the store in ${store} cannot be read` }),
  ]) {
    const messages = messagesAfter(line)
    assert.is(messages.length, 1, line)
    assert.match(messages.join(), /^signer 1 stays down: .*musig cluster restart 1/)
    assert.not.match(messages.join(), 'rm -r')
  }
})

test('an error about a file that all signers share leaves out nobody', () => {
  assert.equal(messagesAfter(`Error: ${folder.resolve('manifest.json')} is not JSON`), [])
})

test.run()
