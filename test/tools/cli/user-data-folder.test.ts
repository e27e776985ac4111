/** The state folder and passphrase files, which other users must not be able to read. */
import { execSync } from 'node:child_process'
import { chmodSync, mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { MusigError } from '../../../src/lib/base/errors.js'
import type { FilePassphrase } from '../../../src/lib/base/passphrase.js'
import { readNewPassphrase, readPassphrase } from '../../../src/lib/tools/cli/passphrase-prompt.js'
import { readInput, readJsonInput } from '../../../src/lib/tools/cli/read-input.js'
import { homePath, privateFolder } from '../../../src/lib/tools/cli/user-data-folder.js'
import { skipped } from '../../skip.js'

const KEY = { name: 'alice', path: 'alice.json' }
const folder = mkdtempSync(join(tmpdir(), 'musig-home-'))
const refused = (code: string, message: RegExp) => (error: unknown) =>
  error instanceof MusigError && error.code === code && message.test(error.message)

async function rejects(work: Promise<unknown>, code: string, message: RegExp) {
  const error = await work.then(
    () => undefined,
    (reason: unknown) => reason,
  )
  assert.ok(refused(code, message)(error), String(error))
}

function file(name: string, text: string, mode = 0o600): string {
  const path = join(folder, name)
  writeFileSync(path, text)
  chmodSync(path, mode)
  return path
}

test.after(() => rmSync(folder, { recursive: true, force: true }))

test('--home takes precedence over the data folder, and an empty value counts as unset', () => {
  assert.is(homePath('here', '/data'), resolve('here'))
  assert.is(homePath(undefined, '/data'), resolve('/data'))
  assert.is(homePath('', '/data'), resolve('/data'))
})

test('a file in place of the folder is rejected', () => {
  assert.throws(() => privateFolder(file('plain', '')), refused('BAD_INPUT', /cannot make the folder .*plain/))
})

if (process.platform !== 'linux') skipped(1, 'no /proc here')
else
  test('a folder that cannot be created causes an error, not a hang', () => {
    assert.throws(() => privateFolder('/proc/musig/home'), refused('BAD_INPUT', /cannot make the folder \/proc\/musig/))
  })

if (process.platform === 'win32') skipped(2, 'no file modes here')
else {
  test('the folder is created for its owner only, and a folder that others can access is rejected', () => {
    const path = privateFolder(join(folder, 'a', 'b'))
    assert.is(statSync(path).mode & 0o777, 0o700)
    chmodSync(path, 0o755)
    assert.throws(() => privateFolder(path), refused('BAD_INPUT', /open to others \(mode 755\): run chmod 700 /))
  })

  test('the suggested command that makes a folder private works as printed, whatever the folder name', () => {
    const path = privateFolder(join(folder, "Anna’s home; it's $HERE"))
    chmodSync(path, 0o755)
    let message = ''
    try {
      privateFolder(path)
    } catch (error) {
      message = String(error)
    }
    execSync(message.slice(message.indexOf('chmod')))
    assert.is(privateFolder(path), path)
  })

  test('a passphrase file that others can access is rejected', async () => {
    await rejects(
      readPassphrase(file('loose', 'secret', 0o644), KEY, folder),
      'BAD_INPUT',
      /open to others \(mode 644\): run chmod 600 /,
    )
  })
}

test('the passphrase is the first line of its file', async () => {
  assert.is(await readNewPassphrase(file('pass', 'two words \r\nmore\n'), 'a key'), 'two words ')
  assert.is(
    ((await readPassphrase(file('pass', 'two words \r\nmore\n'), KEY, folder)) as FilePassphrase).text,
    'two words ',
  )
  await rejects(readNewPassphrase(file('empty', '\n'), 'a key'), 'BAD_INPUT', /is empty/)
  await rejects(readPassphrase(join(folder, 'none'), KEY, folder), 'NOT_FOUND', /no such passphrase file/)
})

test('without a passphrase file and without a terminal the error says what to give', async () => {
  if (process.stdin.isTTY) skipped(1, 'stdin is a terminal')
  else
    await rejects(
      readPassphrase(undefined, KEY, folder),
      'BAD_INPUT',
      /give --passphrase-file or set MUSIG_PASSPHRASE_FILE/,
    )
})

test('input files are read as bytes or JSON, and an unreadable file causes a one-line error', async () => {
  assert.equal(await readJsonInput(file('x.json', '{"a": 1}')), { a: 1 })
  assert.is((await readInput(file('bytes', 'abc'))).length, 3)
  await rejects(readJsonInput(file('bad.json', '{')), 'BAD_INPUT', /bad\.json is not JSON/)
  await rejects(readInput(join(folder, 'missing')), 'BAD_INPUT', /cannot read .*missing: no such file or directory/)
  await rejects(readInput(folder), 'BAD_INPUT', /: it is a folder$/)
})

test.run()
