// time limit: 600 s
/**
 * The value store across kill -9 at random moments, during commits, migrations, rollbacks and
 * deletions, and when it cannot write. `value-store-writer.ts` verifies the store at each start.
 */
import { spawn } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import { freshSeed } from '../../fresh-seed.js'

const KILLS = 18
const WRITER = fileURLToPath(new URL('value-store-writer.ts', import.meta.url))
const root = mkdtempSync(join(tmpdir(), 'musig-value-crash-'))
test.after(() => rmSync(root, { recursive: true, force: true }))

/** Runs the writer, and kills it this long after it has verified the store. */
function runWriter(folder: string, start: number, killAfterMs: number, limit = 'unlimited') {
  const command = [process.execPath, '--import', 'tsx', WRITER, join(root, folder), String(start)]
  const child = spawn('sh', ['-c', `ulimit -f ${limit} && exec "$@"`, 'sh', ...command])
  let output = ''
  let timer: NodeJS.Timeout | undefined
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', (text: string) => {
      output += text
      if (output.includes('verified')) timer ??= setTimeout(() => child.kill('SIGKILL'), killAfterMs)
    })
  return new Promise<{ output: string; code: number | null; verified: number; durable: number }>((resolve) =>
    child.once('close', (code) => {
      clearTimeout(timer)
      const last = (word: string) => Number([...output.matchAll(new RegExp(`${word} (\\d+)`, 'g'))].at(-1)?.[1] ?? -1)
      resolve({ output, code, verified: last('verified'), durable: last('durable') })
    }),
  )
}

test('after every kill the store has a prefix of the batches, at least up to its checkpoint', async () => {
  const random = new SeededRandom(freshSeed())
  let durable = 0
  for (let start = 0; start < KILLS; start++) {
    const run = await runWriter('killed', start, random.upTo(1500))
    assert.is(run.code, null, run.output)
    assert.ok(run.verified >= durable, run.output)
    durable = Math.max(durable, run.durable)
  }
  assert.ok(durable > 47, `only ${durable} batches were written`)
})

test('a write that the disk refuses stops the store with advice, and the next start goes on', async () => {
  const full = await runWriter('full', 0, 120_000, '2048')
  assert.is(full.code, 4, full.output)
  assert.match(full.output, /STORE_FAILED the values in .* cannot be written; check the disk.*File too large/)
  const next = await runWriter('full', 1, 0)
  assert.ok(next.code === null && next.verified >= Math.max(0, full.durable), next.output)
})

test.run()
