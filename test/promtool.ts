/** Runs `promtool`, the checker that comes with Prometheus. */
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import * as assert from 'uvu/assert'

/** Why the tests that need `promtool` are skipped, or undefined if it is installed. */
export const withoutPromtool =
  spawnSync('promtool', ['--version']).error && 'there is no promtool on this machine (Debian: prometheus)'

/** Runs `promtool check rules` or `promtool test rules` on a file, and fails if it does. */
export function promtool(command: 'check' | 'test', file: string): void {
  const { status, stdout, stderr } = spawnSync('promtool', [command, 'rules', file], { encoding: 'utf8' })
  assert.is(status, 0, stdout + stderr)
}

/** Like `promtool`, for the content of a file. */
export function promtoolOn(command: 'check' | 'test', content: object): void {
  const folder = mkdtempSync(join(tmpdir(), 'musig-promtool-'))
  try {
    writeFileSync(join(folder, 'input.json'), JSON.stringify(content))
    promtool(command, join(folder, 'input.json'))
  } finally {
    rmSync(folder, { recursive: true })
  }
}
