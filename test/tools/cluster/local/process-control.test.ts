/** Starting and stopping the processes of a cluster. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, existsSync, mkdirSync, mkdtempSync, openSync, renameSync, rmSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { ClusterFolder } from '../../../../src/lib/tools/cluster/cluster-folder.js'
import {
  describeProcess,
  killProcesses,
  processesOf,
  startProcess,
} from '../../../../src/lib/tools/cluster/process-control.js'
import { skipped } from '../../../skip.js'
import { until } from '../../../until.js'

/**
 * A program that listens on a port and allocates much memory, which the system is slow to reclaim.
 */
const LARGE = `
  const memory = Array.from({ length: 12 }, () => Buffer.alloc(2 ** 26, 1))
  require('node:net').createServer().listen(0, '127.0.0.1', function () { console.log(this.address().port, memory.length) })`

test('the port of a process that was killed is free at once, however large it was', async () => {
  const home = mkdtempSync(join(tmpdir(), 'musig-processes-'))
  const folder = new ClusterFolder(home, 'large')
  const large = spawn(process.execPath, ['-e', LARGE, '--', '--pack', join(folder.processesFolder, '0.json')], {
    stdio: ['ignore', 'pipe', 'ignore'],
  })
  try {
    const [port] = String((await once(large.stdout, 'data'))[0]).split(' ')
    const running = await processesOf(folder)
    assert.equal(running, [{ pid: large.pid, name: '0' }])
    await killProcesses(folder, running)
    const server = createServer().listen(Number(port), '127.0.0.1')
    await once(server, 'listening')
    server.close()
  } finally {
    large.kill('SIGKILL')
    rmSync(home, { recursive: true, force: true })
  }
})

test('a process starts although the folder of the logs was deleted', async () => {
  const home = mkdtempSync(join(tmpdir(), 'musig-processes-'))
  const folder = new ClusterFolder(home, 'tidied')
  try {
    const log = folder.resolve('logs/0.log')
    await killProcesses(folder, [await startProcess(folder, '0', log)])
    assert.ok(existsSync(log))
  } finally {
    rmSync(home, { recursive: true, force: true })
  }
})

if (process.platform !== 'linux') skipped(1, 'only Linux tells where the log of a process lies now')
else
  test('the processes of a moved cluster belong to it, and not to another cluster at its old path', async () => {
    const home = mkdtempSync(join(tmpdir(), 'musig-processes-'))
    const [folder, moved] = [new ClusterFolder(home, 'first'), new ClusterFolder(home, 'moved')]
    mkdirSync(folder.resolve('logs'), { recursive: true })
    const log = openSync(folder.resolve('logs/0.log'), 'a')
    const child = spawn(
      process.execPath,
      ['-e', 'setInterval(() => {}, 1000)', '--', '--pack', join(folder.processesFolder, '0.json')],
      {
        stdio: ['ignore', log, 'ignore'],
      },
    )
    try {
      const running = [{ pid: child.pid, name: '0' }]
      await until('it runs', async () => (await processesOf(folder)).length === 1)
      renameSync(folder.path, moved.path)
      mkdirSync(folder.resolve('logs'), { recursive: true })
      assert.equal([await processesOf(folder), await processesOf(moved)], [[], running])
      rmSync(moved.path, { recursive: true })
      assert.equal(await processesOf(folder), running)
    } finally {
      child.kill('SIGKILL')
      closeSync(log)
      rmSync(home, { recursive: true, force: true })
    }
  })

test('a process is described by the nodes that it runs', () => {
  assert.equal(['3', '0-31', 'peer-0'].map(describeProcess), ['signer 3', 'signers 0-31', 'peer 0'])
})

test.run()
