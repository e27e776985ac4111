/** Tests how a node's store keeps state machine files. */
import { createHash } from 'node:crypto'
import { chownSync, existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import {
  findMachineFile,
  installMachineFile,
  installStartupFiles,
  listMachineFiles,
} from '../../../src/lib/node/execution/machine-files.js'

const root = mkdtempSync(join(tmpdir(), 'musig-machine-files-'))
test.after(() => rmSync(root, { recursive: true, force: true }))

function source(name: string, content: string, mode = 0o644) {
  const file = join(root, name)
  writeFileSync(file, content, { mode })
  return { file, digest: `sha256:${createHash('sha256').update(content).digest('hex')}` }
}

const messageOf = (work: Promise<unknown>) => work.then(String, (error: Error) => error.message)

test('an installed file is found under every version, and keeps its kind', async () => {
  const store = join(root, 'kinds', 'store')
  assert.equal(listMachineFiles(store), [])
  const [module, program] = [source('a.js', '// a'), source('b.py', '#!/bin/sh', 0o555)]
  const installed = await Promise.all([module, program, module].map(({ file }) => installMachineFile(store, file)))
  assert.is(readdirSync(join(store, 'machines')).length, 2)
  assert.equal(new Set(listMachineFiles(store).map(({ digest }) => digest)), new Set([module.digest, program.digest]))
  for (const version of ['', '/2', '/3', '/keyed'])
    assert.is(await findMachineFile(store, module.digest + version), installed[0]?.path)
  assert.match(installed[0]?.path ?? '', /\.mjs$/)
  assert.is(statSync(installed[1]?.path ?? '').mode & 0o777, 0o700)
  assert.is(await findMachineFile(store, 'ledger/3'), undefined)
  await installMachineFile(store, source('a', '// a', 0o755).file)
  assert.not.match((await findMachineFile(store, module.digest)) ?? '.mjs', /\.mjs$/)
})

test('a damaged file counts as missing, and installing it again repairs it', async () => {
  const [store, { file, digest }] = [join(root, 'damaged'), source('c.mjs', '// c')]
  const { path } = await installMachineFile(store, file)
  writeFileSync(path, '// something else')
  assert.is(await findMachineFile(store, digest), undefined)
  await installMachineFile(store, file)
  assert.is(await findMachineFile(store, digest), path)
})

test('a file that cannot run is not installed', async () => {
  const store = join(root, 'refused')
  assert.match(await messageOf(installMachineFile(store, source('d.py', 'd').file)), /chmod \+x/)
  assert.match(await messageOf(installMachineFile(store, source('d.ts', 'd').file)), /not JavaScript yet/)
  assert.not.ok(existsSync(store))
})

test('root installs a file for the owner of the store', async () => {
  const store = join(root, 'owned')
  mkdirSync(store)
  if (process.getuid?.() === 0) chownSync(store, 1234, 1234)
  const { path } = await installMachineFile(store, source('e.js', '// e').file)
  for (const made of [path, join(store, 'machines')]) assert.is(statSync(made).uid, statSync(store).uid)
})

test('a node starts with its first state machine, from the given files or from its store', async () => {
  const [store, first, second] = [join(root, 'start'), source('f.js', '// f'), source('g.js', '// g')]
  assert.match(await messageOf(installStartupFiles(store, first.digest, [])), /pass that file with --machine-file/)
  assert.match(await messageOf(installStartupFiles(store, first.digest, [second.file])), /not the state machine of/)
  assert.is(await installStartupFiles(store, first.digest, []), undefined)
  assert.is(await installStartupFiles(store, first.digest, [second.file, first.file]), first.file)
  assert.is(await installStartupFiles(store, first.digest, [second.file]), await findMachineFile(store, first.digest))
  assert.is(await installStartupFiles(store, 'ledger', [second.file]), undefined)
})

test.run()
