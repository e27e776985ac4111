/** All command output goes through `lib/tools/cli/terminal-output.ts`, which sanitizes untrusted text. */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'

const root = fileURLToPath(new URL('../../../src', import.meta.url))
/**
 * The files that may write directly: the output module, the thread that shows what a user's module
 * prints when there is no log, the exit path of a process that runs no command, and the client in a
 * browser, whose console is no terminal.
 */
const DOORS = [
  join('lib/tools/cli/terminal-output.ts'),
  join('lib/client/platform/browser-http.ts'),
  join('lib/client/platform/browser.ts'),
  join('lib/node/execution/threads/machine-thread.ts'),
  join('lib', 'node', 'process', 'process-entry-point.ts'),
]
const WRITES = /process\.std(out|err)\.write|console\.|super\.(log|warn)|\bux\./

test('nothing else in src/ writes to stdout or stderr', () => {
  const sources = readdirSync(root, { recursive: true, encoding: 'utf8' }).filter((file) => /\.tsx?$/.test(file))
  const writing = sources.filter((file) => WRITES.test(readFileSync(join(root, file), 'utf8')))
  assert.equal(writing.sort(), DOORS.toSorted())
})

test.run()
