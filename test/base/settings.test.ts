/** One entry in a table of settings gives a flag, a field of a JSON file and a default. */
import { Parser } from '@oclif/core'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { bool, fromJson, object, text, uint } from '../../src/lib/base/codec.js'
import { codecsOf, having, lacking, type SettingTable, settingsOf } from '../../src/lib/base/settings.js'
import { flagsOf, settingsFromFlags } from '../../src/lib/tools/cli/flags-from-table.js'

const TABLE = {
  store: { codec: text(20), isRequired: true, flag: { name: 'store', type: 'folder' } },
  queueSize: { codec: uint(9), default: 3, flag: { name: 'queue', type: 'integer', helpValue: 'N', min: 0, max: 9 } },
  isQuiet: { codec: bool, default: false, flag: { name: 'quiet', type: 'switch' } },
  label: { codec: text(20) },
} as const satisfies SettingTable

const parse = async (...words: string[]) =>
  settingsFromFlags(TABLE, (await Parser.parse(words, { flags: flagsOf(TABLE) })).flags)

test('flags set the settings that they belong to, within their limits', async () => {
  assert.equal(await parse('--store', 's', '--queue', '0', '--quiet'), { store: 's', queueSize: 0, isQuiet: true })
  assert.equal(await parse(), { queueSize: 3 })
  assert.match(await parse('--queue', '10').then(() => 'accepted', String), 'less than or equal to 9')
})

test('a default replaces only a missing value, and an unset setting is left out', () => {
  assert.equal(settingsOf(TABLE, { store: 's', queueSize: 0 }), { store: 's', queueSize: 0, isQuiet: false })
})

test('a file needs only the required settings', () => {
  const codec = object(codecsOf(having(TABLE, 'isRequired')), codecsOf(lacking(TABLE, 'isRequired')))
  assert.equal(fromJson(codec, { store: 's', label: 'a' }, 'file'), { store: 's', label: 'a' })
  assert.throws(() => fromJson(codec, { label: 'a' }, 'file'), /“store” is missing/)
})

test.run()
