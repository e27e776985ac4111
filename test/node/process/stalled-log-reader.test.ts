// runs in CI
/** A process whose log nobody reads keeps running, and its last line reaches a reader that works. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { text } from 'node:stream/consumers'
import { test } from 'uvu'
import * as assert from 'uvu/assert'

const LIFECYCLE = new URL('../../../src/lib/node/process/process-lifecycle.ts', import.meta.url)
const LINES = 10_000

/** Starts a process that logs more than a pipe and the buffer hold, and resolves once it is past that. */
async function startLogging() {
  const program = `
    const { runNodes } = await import('${LIFECYCLE}')
    setInterval(() => {}, 1000)
    process.on('SIGUSR2', () => { throw new Error('the last words') })
    process.exit(await runNodes({}, async ({ log }) => {
      for (let number = 0; number < ${LINES}; number++) log.info({ number }, 'x'.repeat(1000))
      process.stderr.write('logged')
      return []
    }))`
  const child = spawn(process.execPath, ['--import', 'tsx', '--input-type=module', '--eval', program], {
    timeout: 50_000,
    killSignal: 'SIGKILL',
  })
  const exited = once(child, 'exit')
  assert.is(String(await Promise.race([once(child.stderr, 'data'), exited])), 'logged')
  return { child, exited }
}

test('a process whose log nobody reads stops on SIGTERM', async () => {
  const { child, exited } = await startLogging()
  child.kill('SIGTERM')
  assert.equal(await exited, [0, null])
})

test('the reason for a crash reaches a reader that was behind, with the number of lines that it has missed', async () => {
  const { child } = await startLogging()
  child.kill('SIGUSR2')
  const lines = (await text(child.stdout)).trimEnd().split('\n')
  const entries = lines.map((line) => JSON.parse(line) as { msg: string; number?: number; droppedLines?: number })
  assert.match(entries.at(-1)?.msg ?? '', 'the last words')
  const dropped = entries.reduce((sum, { droppedLines = 0 }) => sum + droppedLines, 0)
  assert.ok(dropped > 0)
  assert.is(entries.filter(({ number }) => number !== undefined).length + dropped, LINES)
})

test.run()
