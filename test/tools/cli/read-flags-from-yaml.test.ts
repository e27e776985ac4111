/** YAML files with flags: values count as they are written, as on a command line. */
import { Flags } from '@oclif/core'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { fieldsToArguments, parseFields } from '../../../src/lib/tools/cli/read-flags-from-yaml.js'

const flags = { seed: Flags.string(), regions: Flags.string(), count: Flags.integer(), explorer: Flags.boolean() }
const words = (text: string) => fieldsToArguments(parseFields(text, 'f'), flags)

test('text that looks like a number stays as it is written', async () => {
  assert.equal(await words('seed: 007\nregions: [1.0, eu]'), ['--seed=007', '--regions=1.0,eu'])
  assert.equal(await words('seed: 12345678901234567890'), ['--seed=12345678901234567890'])
})

test('names also stay as they are written', () =>
  assert.equal(
    parseFields('1.0: a\n"2": b\nc: d', 'f').map(({ name }) => name),
    ['1.0', '2', 'c'],
  ))

test('numbers count by their value', async () => {
  assert.equal(await words('count: 1e1\nexplorer: true'), ['--count=10', '--explorer'])
})

test('the error names an invisible character that breaks the parser', () => {
  assert.throws(
    () => parseFields('seed: a\ncount:\u00a04\nexplorer: true', 'f'),
    /^f:2: .*count:<U\+00A0>4” has a no-break/,
  )
})

test('a field may use an alias of its flag', async () => {
  const renamed = { count: Flags.integer({ aliases: ['signers'] }), quiet: Flags.boolean({ aliases: ['silent'] }) }
  const wordsOf = (text: string) => fieldsToArguments(parseFields(text, 'f'), renamed)
  assert.equal(await wordsOf('signers: 4\nsilent: true'), ['--count=4', '--quiet'])
  assert.match(String(await wordsOf('signers: many').catch(String)), /f:1: signers: /)
})

test.run()
