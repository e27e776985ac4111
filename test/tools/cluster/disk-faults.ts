/**
 * Helpers for tests of disk faults: a signer that cannot write exits at once, and a signer does not
 * start from damaged files.
 */
import { cpSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { extname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import * as assert from 'uvu/assert'
import { type CrashBench, type Crashing, endOf } from './crash-fixture.js'

const BIN = fileURLToPath(new URL('../../../bin/run.js', import.meta.url))

/**
 * Asserts that a signer stopped because of its store: with exit code 4, or by killing itself if the
 * disk hangs. Returns its last line, which must say what happened and what to do.
 */
export async function endedForItsStore(
  crashing: Crashing,
  how: { code: 4 | null; signal: 'SIGKILL' | null },
): Promise<string> {
  const { output } = crashing
  assert.equal(await endOf(crashing), how, output().slice(-2000))
  const lines = output().trimEnd().split('\n')
  const last = JSON.parse(lines.at(-1) ?? '{}') as { level?: number; code?: string; msg?: string }
  assert.equal([last.level, last.code], [60, 'STORE_FAILED'], output().slice(-2000))
  return last.msg ?? ''
}

/**
 * Starts a signer with the real command, as a deployment does. `limitBlocks` limits the size of
 * each file that it writes (in blocks of 512 or 1,024 bytes, depending on the shell).
 */
export function startByCommand(bench: CrashBench, signer: number, limitBlocks?: number): Crashing {
  const limit = limitBlocks === undefined ? '' : `ulimit -f ${limitBlocks}; `
  return bench.spawn(signer, 'sh', ['-c', `${limit}exec "$0" "$@"`, process.execPath, BIN, 'signer', 'start'])
}

/** Asserts that the command fails with exit code 4 and one line, and returns that line. */
async function refusesToStart(bench: CrashBench, signer: number): Promise<string> {
  const started = startByCommand(bench, signer)
  const { output } = started
  const { code } = await endOf(started)
  assert.is(code, 4, output().slice(-2000))
  const lines = output().trimEnd().split('\n')
  assert.is(lines.length, 1, output())
  return lines[0] ?? ''
}

/**
 * Modifies the largest record file of a stopped signer with one of these extensions, asserts that
 * the signer refuses to start and names the damage, and restores the store. LevelDB decides when it
 * moves records from its log (`.log`) into tables (`.ldb`).
 */
export async function refusesDamagedStore(
  bench: CrashBench,
  signer: number,
  change: (bytes: Buffer) => Buffer,
  extensions: readonly string[] = ['.log', '.ldb'],
): Promise<void> {
  const store = bench.store(signer)
  const folder = join(store, 'records')
  const [name = ''] = readdirSync(folder)
    .filter((file) => extensions.includes(extname(file)))
    .sort((a, b) => statSync(join(folder, b)).size - statSync(join(folder, a)).size)
  const bytes = readFileSync(join(folder, name))
  assert.ok(bytes.length > 1000, `${name} has ${bytes.length} bytes`)
  // LevelDB rewrites its files when it is opened, so the whole store is saved.
  const copy = `${store}.intact`
  cpSync(store, copy, { recursive: true })
  writeFileSync(join(folder, name), change(bytes))
  try {
    const line = await refusesToStart(bench, signer)
    const expected =
      extname(name) === '.ldb'
        ? new RegExp(`^Error: the store in .*store is damaged: ${name} `)
        : /^Error: record \d+ of .*store.* (?:is missing|is altered|cannot be read)/
    assert.match(line, expected, `after damage to ${name}: ${line}`)
  } finally {
    rmSync(store, { recursive: true })
    renameSync(copy, store)
  }
}

/** Flips one bit of the middle byte. */
export function flipped(bytes: Buffer): Buffer {
  const middle = bytes.length >> 1
  bytes[middle] = (bytes[middle] ?? 0) ^ 1
  return bytes
}
