/** Messages fit a terminal, and what the user copies from them stays whole. */
import fc from 'fast-check'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { wrapProse } from '../../src/lib/base/wrap-prose.js'

const ID = 'ab'.repeat(32)

test('prose is broken between words, and loses none', () => {
  const words = fc.array(fc.stringMatching(/^[b-f0-9]{1,30}$/), { minLength: 1, maxLength: 60 })
  const property = fc.property(words, fc.integer({ min: 30, max: 120 }), (all, width) => {
    const lines = wrapProse(all.join(' '), width)
    return lines.join(' ') === all.join(' ') && lines.every((line) => line.length <= width)
  })
  fc.assert(property, { seed: 1 })
})

test('an id and a path with spaces stay whole', () => {
  assert.equal(wrapProse(`The id is ${ID} here`, 30), ['The id is', ID, 'here'])
  assert.equal(wrapProse('Its files are in /home/a/My own Files/musig. Keep them.', 30), [
    'Its files are in',
    '/home/a/My own Files/musig.',
    'Keep them.',
  ])
})

test('a suggested command has a line of its own, however long it is, and no punctuation', () => {
  const up = `musig cluster down --cluster a && musig cluster up --home '/a, b; it'\\''s the. c' --cluster a`
  assert.equal(wrapProse(`Error: it is down; start it with: ${up}`, 40), [
    'Error: it is down; start it with:',
    `  ${up}`,
  ])
  assert.equal(wrapProse('Next: musig tx open alice 100 · musig cluster status · musig cluster up --keys .', 80), [
    'Next:',
    '  musig tx open alice 100',
    '  musig cluster status',
    '  musig cluster up --keys .',
  ])
  assert.equal(wrapProse('Close it with: musig cluster renew. Otherwise run chmod 600 a.json', 80), [
    'Close it with:',
    '  musig cluster renew',
    'Otherwise run',
    '  chmod 600 a.json',
  ])
})

test('a command within a sentence stays there, in one piece', () => {
  assert.equal(wrapProse('It failed: musig inspect faults lists the signers (musig cluster status) in turn', 26), [
    'It failed:',
    'musig inspect faults lists',
    'the signers',
    '(musig cluster status) in',
    'turn',
  ])
  assert.equal(wrapProse('Too old: musig supports only 2', 80), ['Too old: musig supports only 2'])
})

test('text that is laid out already stays as it is', () => {
  for (const line of ['', '  docker compose up --detach --wait', 'name    a long value in a column'])
    assert.equal(wrapProse(line, 10), [line])
})

test.run()
