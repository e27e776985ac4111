/** A printed time is parsed to the same instant, wherever and however it is pasted. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { readDurationSeconds, readEndTime, readTime, timeText } from '../../src/lib/base/time.js'

const NOW = Date.parse('2026-11-28T12:00:00.500Z')
const read = (typed: string) => readTime(typed, NOW)
const { TZ } = process.env

test.after(() => {
  if (TZ === undefined) delete process.env['TZ']
  else process.env['TZ'] = TZ
})

// New York went to summer time at 2026-03-08T07:00Z and back at 2026-11-01T06:00Z.
for (const zone of ['America/New_York', 'Asia/Kolkata', 'UTC']) {
  test(`in ${zone} a time is printed in UTC, and read as it was printed`, () => {
    process.env['TZ'] = zone
    for (const iso of [
      '2026-01-31T23:59:59.999Z',
      '2026-03-08T02:30:00.000Z',
      '2026-03-08T07:00:00.000Z',
      '2026-11-01T05:30:00.000Z',
    ]) {
      const time = Date.parse(iso)
      const second = time - (time % 1000)
      assert.is(timeText(time), `${iso.slice(0, 19)}Z`)
      assert.is(timeText(iso, 'ms'), iso)
      assert.is(read(timeText(time)), second)
      for (const typed of [
        iso.slice(0, 19),
        iso.slice(0, 19).replace('T', ' '),
        ` “${iso.slice(0, 19)}Z”,`,
        `${iso.slice(0, 19)} UTC`,
        iso.slice(0, 19).replace('T', '\u00a0'),
      ])
        assert.is(read(typed), second, typed)
    }
    assert.is(read('2026-03-08 02:30:00,123'), Date.parse('2026-03-08T02:30:00.123Z'))
    assert.is(read('2026-03-08'), read('2026-03-08T00:00'))
    assert.is(read('2026-03-08T02:30-05:00'), Date.parse('2026-03-08T07:30Z'))
    assert.is(read('2026-03-08 02:30 +0530'), Date.parse('2026-03-07T21:00Z'))
  })
}

test('the end of a period includes a whole day only if it has no time of day', () => {
  const ends = {
    '2026-03-31': '2026-04-01T00:00Z',
    ' “2026-03-31”,': '2026-04-01T00:00Z',
    '2026-03-31 +02:00': '2026-03-31T22:00Z',
    '2026-03-31T00:00': '2026-03-31T00:00Z',
    '1d': '2026-11-27T12:00:00.500Z',
  }
  for (const [typed, end] of Object.entries(ends)) assert.is(readEndTime(typed, NOW), Date.parse(end), typed)
})

test('a duration is read as a time that long ago', () =>
  assert.equal(
    ['90s', '10m', '2h', '1 d'].map(read),
    [90, 600, 7200, 86_400].map((ago) => NOW - ago * 1000),
  ))

test('durations are read as people write them', () => {
  const spellings = {
    604800: ['7d', '7 days', '1w', '1 Week', '7D', ' “7\u00a0days”.', '168h0m0s'],
    5400: ['1h30m', '1h 30min', '1 hour, 30 minutes', '1 hr and 30 mins', '1.5h', '90 Minutes'],
    1800: ['.5h', '0.5 hours'],
    2: ['2 sec', '2000ms'],
    31536000: ['1 year'],
  }
  for (const [seconds, all] of Object.entries(spellings))
    for (const typed of all) assert.is(readDurationSeconds(typed), Number(seconds), typed)
  assert.is(read('2 hours ago'), NOW - 7_200_000)
})

test('an ambiguous or incomplete duration is not guessed', () => {
  for (const typed of [
    '',
    '7',
    'd',
    '1h30',
    '1M',
    '1 month',
    '1,5h',
    ',5h',
    '1.000s',
    '1.5s',
    '500ms',
    '1h1h',
    '30m1h',
    '1 0s',
  ])
    assert.is(readDurationSeconds(typed), undefined, typed)
})

test('an invalid time is rejected with an example', () => {
  for (const typed of [
    'yesterday',
    '2026-02-31',
    '2026-02-31T12:00',
    '2026-13-01',
    '2026-01-01T24:00',
    '2026-01-01T12:00+15:00',
    '2026-01-01T12',
    '',
  ])
    assert.throws(() => read(typed), /is not a valid time; write 10m, 2h, 1d or 2026-11-28T12:00:00Z/, typed)
})

test('a missing time is printed as a dash', () =>
  assert.equal(
    [null, 'x'].map((none) => timeText(none)),
    ['–', '–'],
  ))

test.run()
