// runs in CI
/** One process at a time uses the folder of a store, and a crash does not keep the next one out. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { folderStore } from '../../../src/lib/app/login/sealed/folder-store.js'

const LABEL = { clusterId: 'first', issuer: 'north', id: 'a' }
const MODULE = new URL('../../../dist/lib/app/login/sealed/folder-store.js', import.meta.url).href
const SERVER = `const { folderStore } = await import(${JSON.stringify(MODULE)})
console.log(await folderStore(process.argv[1]).open(${JSON.stringify(LABEL)}).then(() => 'opened', ({ code }) => code))
process.stdin.resume()`

const root = mkdtempSync(join(tmpdir(), 'musig-folder-lock-'))
const servers: ChildProcess[] = []

async function startServer(folder: string): Promise<{ server: ChildProcess; result: string }> {
  const server = spawn(process.execPath, ['--input-type=module', '--eval', SERVER, folder], {
    stdio: ['pipe', 'pipe', 'inherit'],
  })
  servers.push(server)
  return { server, result: String((await once(server.stdout, 'data'))[0]).trim() }
}

test.after(async () => {
  for (const server of servers) if (server.kill()) await once(server, 'exit')
  rmSync(root, { recursive: true })
})

test('a second process is refused, and takes over as soon as the first is killed', async () => {
  const folder = join(root, 'crash')
  const { server, result } = await startServer(folder)
  assert.is(result, 'opened')
  const store = folderStore(folder)
  assert.match(await store.open(LABEL).then(() => 'opened', String), `another process uses the store ${folder}`)
  server.kill('SIGKILL')
  assert.equal(await store.open(LABEL), LABEL)
})

test('a server locks its folder again after a restore has replaced the file', async () => {
  const folder = join(root, 'restore')
  const store = folderStore(folder)
  await store.open(LABEL)
  rmSync(join(folder, 'lock'), { force: true })
  await store.probe?.()
  assert.is((await startServer(folder)).result, 'BUSY')
})

test('two users of a folder in one process give a person one account', async () => {
  const stores = [1, 2].map(() => folderStore(join(root, 'shared')))
  await Promise.all(stores.map((store) => store.open(LABEL)))
  const [first, second] = await Promise.all(stores.map((store, i) => store.link('a'.repeat(64), `user-${i}@north`)))
  assert.is(second, first)
})

test.run()
