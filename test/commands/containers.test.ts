// runs in CI
/** A command in a container shares a cluster's folder with its host, but cannot see the host's processes. */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { ClusterFolder } from '../../src/lib/tools/cluster/cluster-folder.js'
import { processesOf } from '../../src/lib/tools/cluster/process-control.js'
import { skipped } from '../skip.js'
import { Bench, BIN, jsonOf, type Outcome } from './musig.js'

const AS_ROOT = process.getuid?.() === 0 ? [] : ['--map-root-user']
const CONTAINER = [...AS_ROOT, '--pid', '--fork', '--mount-proc']
const bench = new Bench()
const folder = join(bench.home, 'clusters', 'default')

async function inContainer(...args: string[]): Promise<Outcome> {
  const env = { ...process.env, MUSIG_HOME: bench.home }
  const child = spawn('unshare', [...CONTAINER, process.execPath, BIN, ...args, '--json'], { env })
  const [stdout, stderr] = [text(child.stdout), text(child.stderr)]
  const [code] = await once(child, 'exit')
  return { code, stdout: await stdout, stderr: await stderr }
}

async function onHost(...args: string[]): Promise<void> {
  const { code, stderr } = await bench.musig(args)
  assert.is(code, 0, stderr)
}

test.after(async () => {
  await bench.musig(['cluster', 'rm'])
  bench.remove()
})

if (spawnSync('unshare', [...CONTAINER, 'true']).status === 0) {
  test('in a container, commands report the host’s nodes as running, and refuse to change them', async () => {
    await onHost('cluster', 'up', '-n', '1', '--peers', '1')
    const record = readFileSync(join(folder, 'cluster.json'), 'utf8')
    for (const words of [['up'], ['down'], ['rm'], ['restart', '0']]) {
      const { error } = jsonOf(await inContainer('cluster', ...words)) as { error?: { code: string; message: string } }
      assert.is(error?.code, 'BUSY', words.join(' '))
      assert.match(error?.message ?? '', /\(signer 0, peer 0\) .* run the command where the cluster was started/)
    }
    assert.is(readFileSync(join(folder, 'cluster.json'), 'utf8'), record)
    const status = await inContainer('cluster', 'status')
    assert.is(status.code, 0, status.stdout)
    assert.not.match(status.stdout, '"down"')
    assert.match((await inContainer('cluster', 'list')).stdout, '"running": 1')
    await onHost('tx', 'open', 'alice', '1')
  })

  test('once the host has stopped the cluster, the container can remove it', async () => {
    await onHost('cluster', 'down')
    assert.is((await inContainer('cluster', 'rm')).code, 0)
    assert.not(existsSync(folder))
  })

  test('the host does not take a container’s cluster at the same path for its own', async () => {
    const clusters = join(bench.home, 'clusters')
    mkdirSync(folder, { recursive: true })
    const mount = 'mount -t tmpfs none "$1" && mkdir "$1/default"'
    const seenWith = async (setUp: string) => {
      const node = 'exec "$2" -e "console.log(); process.stdin.resume()" -- --pack "$1/default/processes/0.json"'
      const args = [...AS_ROOT, '--mount', 'sh', '-c', `${setUp} && ${node}`, 'sh', clusters, process.execPath]
      const child = spawn('unshare', args)
      await once(child.stdout, 'data')
      const seen = await processesOf(new ClusterFolder(bench.home, 'default'))
      child.stdin.end()
      await once(child, 'exit')
      return seen.length
    }
    assert.equal([await seenWith('true'), await seenWith(mount)], [1, 0])
  })
} else skipped(3, 'this user may make no process namespaces')

test.run()
