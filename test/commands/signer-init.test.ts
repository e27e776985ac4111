// runs in CI
/** `musig deploy` leads the operator of an added signer to the store that its service opens. */
import { readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { createFirstStore, isFirstStore } from '../../src/lib/node/storage/first-store.js'
import { Bench } from './musig.js'

const bench = new Bench()
const at = (...path: string[]) => join(bench.folder, ...path)
const read = (...path: string[]) => readFileSync(at(...path), 'utf8')

async function outputOf(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await bench.musig(args)
  assert.is(code, 0, stderr)
  return stdout
}

test.after(() => bench.remove())

test('deploy prints signer init for an added signer, and keeps it out of scripts', async () => {
  for (const name of ['ann', 'eve']) await outputOf('keys', 'gen', '--name', name, '--out', at(name), '--insecure')
  await outputOf('manifest', 'create', 'bank', `${at('ann', 'ann.pub.json')}=wss://127.0.0.1:7000`, '--out', at('bank'))
  const eve = { index: 1, url: 'wss://127.0.0.1:7001', publicKey: JSON.parse(read('eve', 'eve.pub.json')).publicKey }
  const addresses = bench.file('all.json', JSON.stringify([...JSON.parse(read('bank', 'addresses.json')), eve]))
  const deploy = ['deploy', 'systemd', '--manifest', at('bank', 'manifest.json'), '--addresses', addresses]
  const added = [...deploy, '--keys', at('eve'), '--offline']
  const printed = await outputOf(...added, '--out', at('out'))
  const store = /--store (\S+)/.exec(read('out', 'musig-signer@.service'))?.[1]?.replace('%i', 'bank-1') ?? ''
  assert.match(read('out', 'bank-1', 'environment'), '--joins')
  assert.match(printed, `sudo musig signer init --store ${store}\n`)
  await outputOf('signer', 'init', '--store', at(store))
  assert.ok(isFirstStore(at(store)))
  assert.not.match(await outputOf(...added, '--out', at('again'), '--json'), 'signer init')
  assert.not.match(await outputOf(...deploy, '--keys', at('ann'), '--out', at('founder')), 'signer init')
})

test('another user can pass through the new parent folders of a store, whatever the umask', async () => {
  const umask = process.umask(0o077)
  await createFirstStore(at('lib', 'bank-1', 'store')).finally(() => process.umask(umask))
  const modes = ['', 'lib', 'lib/bank-1', 'lib/bank-1/store'].map((path) => statSync(at(path)).mode & 0o777)
  assert.equal(modes, [0o700, 0o755, 0o755, 0o700])
})

test.run()
