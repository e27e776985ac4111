// runs in CI
/** `pods.sh` and the init container, on folders that stand for the volumes of pods. */
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { listMachineFiles } from '../../../../src/lib/node/execution/machine-files.js'
import { readLossAcceptance } from '../../../../src/lib/node/signer/loss-acceptance-file.js'
import { isFirstStore } from '../../../../src/lib/node/storage/first-store.js'
import { DeployedApplication } from './deployed-application.js'

const app = new DeployedApplication('kubernetes')
const store = (pod: string) => app.volume(pod, 'store')
const textOf = (path: string) => readFileSync(path, 'utf8')
const hasVersions = (pod: string, versions: readonly string[]) =>
  assert.ok(
    String(
      listMachineFiles(store(pod))
        .map(({ path }) => textOf(path))
        .sort(),
    ) === String(versions.map(textOf).sort()),
  )

async function refused(words: string, reason: string): Promise<void> {
  const { code, stderr, calls } = await app.shell(app.pods(words))
  assert.equal([code > 0, calls], [true, []])
  assert.match(stderr, reason)
}

test.before(async () => {
  await app.create('--namespace=on')
  app.mount()
})
test.after(() => app.bench.remove())

test('a pod waits until the application and its initial values have arrived completely', async () => {
  const cut = app.bench.file('containers/bank-0/cut', '')
  await refused('start bank-0', 'arrived incomplete')
  assert.not.ok(await app.initialize('bank-0'))
  rmSync(cut)
  assert.equal(await app.run(app.pods('start bank-0 bank-1')), [])
  for (const pod of ['bank-0', 'bank-1']) assert.ok(await app.initialize(pod))
  hasVersions('bank-0', [app.versions[0]])
  assert.is(textOf(app.volume('bank-0', 'genesis.jsonl')), app.read('config/genesis.jsonl'))
  assert.not.ok(isFirstStore(store('bank-0')))
  assert.is(textOf(app.at('containers/namespace')), '--namespace=on\n')
})

test('update installs a version above 1 MiB, names the pods that it missed, and starts no pod', async () => {
  await app.deploy('--update', `--machine-file=${app.versions[1]}`)
  const cut = app.bench.file('containers/bank-0/cut', '')
  await refused('update', 'not updated: bank-0;')
  rmSync(cut)
  hasVersions('bank-0', [app.versions[0]])
  hasVersions('bank-1', app.versions)
  assert.match(textOf(app.volume('bank-1', 'store/next-machine')), /^sha256:[0-9a-f]{64}\n$/)
  assert.not.ok(await app.initialize('bank-2'))
})

test('recover restarts only its pod, and keeps the store unless it is told to move it aside', async () => {
  writeFileSync(app.volume('bank-0', 'store/head'), 'old')
  assert.equal(await app.run(app.pods('recover bank-0 --accept-fork-risk')), ['delete pod bank-0'])
  assert.ok(await app.initialize('bank-0'))
  assert.equal(await readLossAcceptance(store('bank-0')), { acceptsForkRisk: true })
  assert.equal(await app.run(app.pods('recover bank-0 --new-store')), ['delete pod bank-0'])
  assert.is(textOf(app.volume('bank-0', 'store/head')), 'old', 'the store stays in place while its signer may run')
  assert.ok(await app.initialize('bank-0'))
  assert.not.ok(existsSync(app.volume('bank-0', 'store/head')))
  const aside = readdirSync(app.volume('bank-0')).find((name) => name.startsWith('old.')) ?? ''
  assert.is(textOf(app.volume('bank-0', aside, 'store/head')), 'old')
  assert.equal(await readLossAcceptance(store('bank-0')), { acceptsForkRisk: false })
  hasVersions('bank-0', app.versions)
})

test('recover refuses a ready pod, an unknown pod and a second pod', async () => {
  app.bench.file('containers/bank-1/ready', '')
  await refused('recover bank-1 --new-store', 'bank-1 is ready')
  await refused('recover bank-9', 'bank-9 is not a pod of this deployment')
  await refused('recover bank-2 bank-3', 'but not bank-3')
  await refused('recover', 'Usage')
})

test('only a pod in which no signer has run gets a first store', async () => {
  app.bench.file('containers/bank-2/var/lib/musig-history/history', '')
  for (const words of ['join bank-1', 'join bank-2', 'start bank-2']) await refused(words, 'a signer has run in')
  await app.run(app.pods('join bank-3'))
  assert.ok(await app.initialize('bank-3'))
  assert.ok(isFirstStore(store('bank-3')))
  hasVersions('bank-3', app.versions)
})

test('history copies the epochs in a gap, the newer ones and their application, but none that were moved away', async () => {
  const epochs = (pod: string, name = '') => app.at('containers', pod, 'var/lib/musig-epochs', name)
  const nameOf = (epoch: number) => `${String(epoch).padStart(10, '0')}.epoch.gz`
  for (const epoch of [7, 8, 9, 10, 11, 12]) writeFileSync(epochs('bank-0', nameOf(epoch)), `epoch ${epoch}`)
  for (const name of [nameOf(8), '0000000009-0000000010.gap', nameOf(11)]) writeFileSync(epochs('bank-1', name), 'own')
  mkdirSync(epochs('bank-0', 'machines'))
  writeFileSync(epochs('bank-0', 'machines/0a.mjs'), 'version 1')
  await app.run(app.pods('history bank-1'))
  const files = readdirSync(epochs('bank-1')).filter((name) => name.endsWith('.gz'))
  assert.is(textOf(epochs('bank-1', 'machines/0a.mjs')), 'version 1')
  assert.equal(
    files.sort().map((name) => textOf(epochs('bank-1', name))),
    ['own', 'epoch 9', 'epoch 10', 'own', 'epoch 12'],
  )
})

test('replace acts once, and only on a pod whose signer an update has replaced', async () => {
  await refused('replace bank-2', 'has not been replaced')
  await app.listKey('successor', app.signerIn(2).address)
  await app.deploy('--update')
  // The script waits with `sleep` for the old signer to stop being ready, and then for the new one to be.
  const ready = app.bench.file('containers/bank-2/ready', '')
  app.bench.file('bin/sleep', `#!/bin/sh\ntouch '${ready}'\n`, 0o700)
  await refused('replace bank-2', 'has not been evicted')
  rmSync(ready)
  await refused('replace bank-2 bank-3', 'but not bank-3')
  // The pod can be entered at the second attempt, so the volume with its history is not deleted.
  const [volumes, away] = [app.at('containers/bank-2/var'), app.at('away')]
  renameSync(volumes, away)
  const sleep = `#!/bin/sh\nif [ -e '${away}' ]; then mv '${away}' '${volumes}'; else touch '${ready}'; fi\n`
  app.bench.file('bin/sleep', sleep, 0o700)
  assert.match(
    String(await app.run(app.pods('replace bank-2 --volumes-lost'))),
    /^delete pvc store-bank-2 history-bank-2 --.*,delete pod bank-2/,
  )
  assert.ok(await app.initialize('bank-2'))
  assert.ok(isFirstStore(store('bank-2')))
  assert.is(readdirSync(app.at('containers/bank-2/var/lib/musig-epochs')).length, 7)
  await refused('replace bank-2', 'has not been replaced')
})

test('access changes the file and applies the folder', async () => {
  assert.equal(await app.run(app.pods(`access add audit --peer ${'ab'.repeat(32)}`)), [`apply -k ${app.folder}`])
  assert.match(app.read('config/access.json'), 'abab')
})

test('the pods of a built-in state machine start without the script', async () => {
  await app.musig('manifest', 'create', 'bank', await app.newKey('plain', 0), `--out=${app.at('plain')}`)
  rmSync(app.folder, { recursive: true })
  const files = ['manifest', 'addresses'].map((name) => `--${name}=${app.at('plain', `${name}.json`)}`)
  assert.not.match(await app.musig('deploy', 'kubernetes', ...files, `--out=${app.folder}`), 'pods.sh')
  app.clearVolumes('bank-0')
  assert.ok(await app.initialize('bank-0'))
  await app.bench.refused([...app.deployArgs(), '--update'], 2, 'BAD_INPUT', /belongs to another cluster/)
})

test.run()
