/** A head is read as people copy it. */
import assert from 'node:assert/strict'
import { test } from 'uvu'
import { parseHead, requireHead } from '../../../src/lib/node/replica/history/history-head.js'

const SHORT = `12:${'ff01'.repeat(16)}:${'a2'.repeat(32)}`
const FULL = `${SHORT}:${'3c'.repeat(32)}`

test('labels, quotes, punctuation and line breaks are ignored', () => {
  for (const head of [SHORT, FULL])
    for (const typed of [
      `Head of the history: ${head}`,
      `\ufeff"head": "${head}",\r\n`,
      `In 2027 ${head.toUpperCase()} became the head.`,
      `“${head.replaceAll('ff', '\ufb00')}”.`,
      `head ${SHORT}\nfull head ${head}`,
      ...['\u200b', '\u00ad', '-\n', '\r\n> ', ' '].map((mark) => head.replace(/.{50}/g, `$&${mark}`)),
    ])
      assert.deepEqual(requireHead(typed), parseHead(head), typed)
})

test('a date or a time beside a head never becomes a part of its epoch', () => {
  for (const date of ['20260630', '260630', '2026-06-30', '30.06.2026', '30 06 2026', '1782777600', '20260630 1200'])
    for (const gap of [' ', '\t', '\n', '\u00a0', ': ', ','])
      for (const typed of [date + gap + SHORT, SHORT + gap.replace(':', '') + date])
        assert.deepEqual(requireHead(typed), parseHead(SHORT), typed)
  assert.throws(() => requireHead(`3\n${SHORT}`), /its epoch could be 12 or 312/)
})

test('an error says what is wrong, and a damaged head never passes for another', () => {
  assert.throws(() => requireHead(FULL.slice(0, -1)), /63 digits/)
  assert.throws(() => requireHead(`${SHORT}0`), /65 digits/)
  assert.throws(() => requireHead(SHORT.replace('0', 'O')), /“o”, which is no hex digit/)
  assert.throws(() => requireHead(`${SHORT} 1${SHORT}`), /several different heads/)
  assert.throws(() => requireHead('null'), /lacks the form/)
})

test.run()
