/**
 * Lock files: one holder at a time, between containers too, and none once its process has ended.
 */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { existsSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { processStartTime, takeLock, withFileLock } from '../../src/lib/system/lock-file.js'
import { skipped } from '../skip.js'
import { until } from '../until.js'

const folder = mkdtempSync(join(tmpdir(), 'musig-locks-'))
test.after(() => rmSync(folder, { recursive: true }))

let files = 0
const fresh = () => join(folder, `${files++}.lock`)
const taken = (path: string) => takeLock(path, (holder) => `held by ${holder}`)

async function refusal(path: string): Promise<string> {
  return taken(path).then(
    () => 'it was taken',
    (error: Error) => error.message,
  )
}

/**
 * Starts a process and resolves once it holds the lock. `before` is a command prefix that launches
 * the process.
 */
async function holding(path: string, before: readonly string[] = []): Promise<ChildProcess> {
  const module = new URL('../../dist/lib/system/lock-file.js', import.meta.url).href
  const script = `globalThis.release = await (await import('${module}')).takeLock('${path}', String); console.log('held'); setInterval(() => {}, 1000)`
  const [command = '', ...args] = [...before, process.execPath, '--input-type=module', '--eval', script]
  const child = spawn(command, args, { stdio: ['ignore', 'pipe', 'inherit'] })
  await new Promise((resolve, reject) => child.once('exit', reject).stdout?.once('data', resolve))
  return child
}

async function killed(child: ChildProcess): Promise<void> {
  const ended = new Promise((resolve) => child.once('exit', resolve))
  child.kill('SIGKILL')
  await ended
}

test('a lock has one holder at a time, and releasing it removes the file', async () => {
  const path = fresh()
  const release = await taken(path)
  assert.is(await refusal(path), `held by process ${process.pid}`)
  await release()
  assert.not(existsSync(path))
  // Many concurrent contenders each get the lock in turn.
  let [now, most, times] = [0, 0, 0]
  const one = async () => {
    for (;;) {
      const letGo = await taken(path).catch(() => undefined)
      if (!letGo) continue
      most = Math.max(most, ++now)
      await new Promise((resolve) => setImmediate(resolve))
      now--
      times++
      return letGo()
    }
  }
  await Promise.all(Array.from({ length: 8 }, one))
  assert.equal([most, times], [1, 8])
})

test('a lock is released when its process is killed', async () => {
  const path = fresh()
  const child = await holding(path)
  assert.is(await refusal(path), `held by process ${child.pid}`)
  await killed(child)
  await (await taken(path))()
})

test('the process named in the file counts only for a lock of 0.1.0, and only while that process runs', async () => {
  const path = fresh()
  const me = { pid: process.pid, begun: await processStartTime(process.pid) }
  writeFileSync(path, JSON.stringify(me))
  assert.is(await refusal(path), `held by process ${process.pid}`)
  for (const stale of [
    JSON.stringify({ ...me, begun: '1' }),
    JSON.stringify({ pid: 2 ** 30, begun: '1' }),
    'torn',
    '',
  ]) {
    writeFileSync(path, stale)
    await (await taken(path))()
  }
  // A lock file that another container left may name a process of this container.
  writeFileSync(path, JSON.stringify({ ...me, isLocked: true }))
  await (await taken(path))()
})

test('a change waits for the holder of its file, through a link too, until the holder dies', async () => {
  const [file, link] = [join(folder, 'changed.json'), join(folder, 'link.json')]
  writeFileSync(file, '')
  symlinkSync(file, link)
  const holder = await holding(`${file}.lock`)
  const waiting = withFileLock(file, async () => holder.killed)
  const refused = await withFileLock(link, async () => 'it ran', 50).catch((error: Error) => error.message)
  await killed(holder)
  assert.is(refused, `${link} is being changed by process ${holder.pid}; try again when that has ended`)
  assert.is(await waiting, true)
  await withFileLock(file, () => Promise.reject(new Error('failed'))).catch(() => {})
  assert.not(existsSync(`${file}.lock`))
})

const CONTAINER = ['unshare', '--pid', '--fork', '--kill-child', '--mount-proc']
if (spawnSync(CONTAINER[0] ?? '', [...CONTAINER.slice(1), 'true']).status === 0) {
  test('a lock works between two containers, in which process ids repeat', async () => {
    const path = fresh()
    const first = await holding(path, CONTAINER)
    assert.match(await refusal(path), /^held by (a process of another container or machine|process 1)$/)
    const second = await holding(path, CONTAINER).catch((code) => code)
    assert.is(second, 1, 'the other container does not get it')
    await killed(first)
    // The system ends a container's processes after the one that made it.
    await until('the lock is free', async () => {
      await (await taken(path))()
      return true
    })
  })
} else skipped(1, 'this user may make no process namespaces')

test.run()
