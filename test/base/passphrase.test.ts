/**
 * Tests passphrase files as users save them: the passphrase that is read, and the passphrase that
 * earlier versions read from the same file.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { MusigError } from '../../src/lib/base/errors.js'
import { checkNewPassphrase, passphraseIn, readFilePassphrase } from '../../src/lib/base/passphrase.js'

const TEXT = 'Käse und Brot 42'
const utf16 = (text: string) => Buffer.from(`\ufeff${text}`, 'utf16le')

const SAVED: Record<string, [bytes: Uint8Array, earlier: string[]]> = {
  'one line without an end': [Buffer.from(TEXT), []],
  'one line': [Buffer.from(`${TEXT}\n`), []],
  'a Windows line': [Buffer.from(`${TEXT}\r\n`), []],
  'a byte-order mark': [Buffer.from(`\ufeff${TEXT}\r\n`), [`\ufeff${TEXT}`]],
  'UTF-16': [utf16(`${TEXT}\r\n`), [Buffer.from(utf16(`${TEXT}\r`)).toString()]],
  'UTF-16 without a mark': [utf16(TEXT).subarray(2), [utf16(TEXT).subarray(2).toString()]],
  'big-endian UTF-16 without a mark': [utf16(TEXT).subarray(2).swap16(), [utf16(TEXT).subarray(2).toString()]],
  'several lines': [Buffer.from(`${TEXT}\nsecond line\n`), [`${TEXT}\nsecond line\n`]],
  'several lines behind a mark': [Buffer.from(`\ufeff${TEXT}\nsecond\n`), [`\ufeff${TEXT}`, `\ufeff${TEXT}\nsecond\n`]],
}

for (const [form, [bytes, earlier]] of Object.entries(SAVED)) {
  test(`the same passphrase is read from a file with ${form}`, () => {
    const told: string[] = []
    const read = readFilePassphrase(bytes, 'my pass.txt', { name: 'alice', path: 'keys/alice.json' }, (message) =>
      told.push(message),
    )
    assert.is(read.text, TEXT)
    assert.is(passphraseIn(bytes, 'f'), TEXT)
    // Control characters are ignored, so their number does not matter.
    const counting = (text: string) => text.replace(/\p{Cc}/gu, '')
    assert.equal(read.earlier.map(counting), earlier.map(counting))
    read.outdated()
    assert.match(
      told.join(),
      /^the key alice .*: musig keys passwd keys\/alice\.json --passphrase-file 'my pass\.txt'$/,
    )
  })
}

const refused = (run: () => unknown, reason: RegExp) =>
  assert.throws(
    run,
    (error: unknown) => error instanceof MusigError && error.code === 'BAD_INPUT' && reason.test(error.message),
  )

test('a passphrase in another encoding is rejected with its line number, and is still available as earlier versions read it', () => {
  for (const bytes of [
    Buffer.from('päsßwört-lang\n', 'latin1'),
    Buffer.from([0xef, 0xf0, 0xe8, 0xe2, 0xe5, 0xf2, 0x0a]),
  ]) {
    refused(() => passphraseIn(bytes, 'pass.txt'), /^pass\.txt, line 1, is not UTF-8; save it/)
    const { text, earlier } = readFilePassphrase(bytes, 'pass.txt', { name: 'a', path: 'a' }, () => undefined)
    assert.instance(text, MusigError)
    assert.equal(earlier, [bytes.toString().trimEnd()])
  }
})

test('an empty first line is not a passphrase', () => {
  for (const text of ['', '\n', '\r\n', '\ufeff\r\n', '\nbelow it\n'])
    refused(() => passphraseIn(Buffer.from(text), 'f'), /^the first line of the passphrase file f is empty$/)
})

test('a new passphrase needs eight significant characters, and no replacement characters', () => {
  checkNewPassphrase('𝔱𝔢𝔰𝔱𝔭𝔞𝔰𝔰')
  refused(() => checkNewPassphrase('seven c'), /at least 8 characters/)
  refused(() => checkNewPassphrase('seven c\u0007\u0007\n'), /at least 8 characters/)
  refused(() => checkNewPassphrase('p\ufffdssw\ufffdrt-lang'), /not valid UTF-8/)
})

test('a file that begins with two zero bytes gives its passphrase, although other files are refused for that', () => {
  assert.is(passphraseIn(Buffer.from(`\0\0${TEXT}\rmore`), 'f'), `\0\0${TEXT}`)
})

test.run()
