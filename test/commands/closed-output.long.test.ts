// runs in CI
/**
 * Commands whose output is closed early, as in `musig … | head -1`: the work completes or stops
 * cleanly, and the exit code is unchanged.
 */
import { spawn } from 'node:child_process'
import { openSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Bench, jsonOf } from './musig.js'

const BIN = fileURLToPath(new URL('../../bin/run.js', import.meta.url))
const bench = new Bench()
test.after(() => bench.remove())

/**
 * Runs a command with one output stream piped to no reader. Returns the exit code and the output of
 * the other stream.
 */
async function unread(
  which: 'stdout' | 'stderr',
  args: readonly string[],
): Promise<{ code: number | null; other: string }> {
  const child = spawn(process.execPath, [BIN, ...args], {
    env: { ...process.env, MUSIG_HOME: bench.home },
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  child[which].destroy()
  let other = ''
  child[which === 'stdout' ? 'stderr' : 'stdout'].setEncoding('utf8').on('data', (text: string) => {
    other += text
  })
  return { code: await new Promise((resolve) => child.on('close', resolve)), other }
}

test('the exit code of a check does not depend on whether its output is read', async () => {
  await bench.musig(['keys', 'gen', '--insecure', '--name', 'alice'])
  const signed = jsonOf(await bench.musig(['sign', 'hello', '--json']))
  const right = bench.file('right.json', JSON.stringify(signed))
  const wrong = bench.file('wrong.json', JSON.stringify({ ...signed, messages: ['goodbye'] }))
  assert.equal(await unread('stdout', ['verify', 'sig', right]), { code: 0, other: '' })
  assert.equal(await unread('stdout', ['verify', 'sig', wrong]), { code: 1, other: '' })
  assert.equal(await unread('stdout', ['verify', 'sig', wrong, '--json']), { code: 1, other: '' })
})

test('a command continues if its progress output is closed', async () => {
  const { code, other } = await unread('stderr', ['sim', 'sweep', '--seeds', '2', '--workers', '1'])
  assert.is(code, 0)
  assert.match(other, /^held /)
})

test('a failure to write the output to disk is reported', async () => {
  if (process.platform !== 'linux') return
  const child = spawn(process.execPath, [BIN, 'keys', 'list'], {
    env: { ...process.env, MUSIG_HOME: bench.home },
    stdio: ['ignore', openSync('/dev/full', 'w'), 'pipe'],
  })
  let stderr = ''
  child.stderr?.setEncoding('utf8').on('data', (text: string) => {
    stderr += text
  })
  assert.is(await new Promise((resolve) => child.on('close', resolve)), 4)
  assert.match(stderr, /^Error: cannot write to stdout: ENOSPC.*\n$/)
})

test.run()
