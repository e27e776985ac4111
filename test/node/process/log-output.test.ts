/** The buffer between a node and the reader of its log. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { LogOutput, MAX_BUFFERED_LOG_BYTES } from '../../../src/lib/node/process/log-output.js'
import { until } from '../../until.js'

/** A pipe that takes `room` bytes, and then fails as a full one does. */
class Pipe {
  text = ''
  dropped = 0
  constructor(public room: number) {}

  readonly log = new LogOutput(
    (bytes) => this.take(bytes),
    (lines) => {
      this.dropped += lines
    },
  )

  take(bytes: Uint8Array): number {
    if (this.room === 0) throw new Error('EAGAIN')
    const taken = bytes.subarray(0, this.room)
    this.room -= taken.length
    this.text += Buffer.from(taken).toString()
    return taken.length
  }

  get entries(): { number?: number; droppedLines?: number }[] {
    return this.text
      .trimEnd()
      .split('\n')
      .map((line) => JSON.parse(line))
  }
}

const lineOf = (number: number) => `${JSON.stringify({ number, msg: 'x'.repeat(1_000) })}\n`

test('a line reaches an output with room before the call returns', () => {
  const pipe = new Pipe(Number.POSITIVE_INFINITY)
  pipe.log.write(lineOf(0))
  assert.is(pipe.text, lineOf(0))
})

test('lines that fit the buffer arrive whole and in order once the reader returns, without a further line', async () => {
  const pipe = new Pipe(1_500)
  const lines = Array.from({ length: 4_000 }, (_, number) => lineOf(number))
  for (const line of lines) pipe.log.write(line)
  pipe.room = Number.POSITIVE_INFINITY
  await until('the buffer is written', () => pipe.text === lines.join(''))
  assert.is(pipe.dropped, 0)
})

test('at ten times the buffer, the oldest lines are dropped, and a warning in their place counts them', () => {
  const pipe = new Pipe(1_500)
  const count = (10 * MAX_BUFFERED_LOG_BYTES) >> 10
  for (let number = 0; number < count; number++) pipe.log.write(lineOf(number))
  pipe.room = Number.POSITIVE_INFINITY
  pipe.log.flush()
  assert.ok(pipe.text.length < MAX_BUFFERED_LOG_BYTES + 3_000)
  const [first, begun, warning, ...rest] = pipe.entries
  assert.equal([first?.number, begun?.number, warning?.droppedLines], [0, 1, pipe.dropped])
  assert.equal(
    rest.map(({ number }) => number),
    Array.from({ length: count - 2 - pipe.dropped }, (_, i) => 2 + pipe.dropped + i),
  )
})

test('a reader that returns while the process is busy loses nothing', () => {
  const pipe = new Pipe(0)
  pipe.log.write(lineOf(0))
  pipe.room = Number.POSITIVE_INFINITY
  for (let number = 1; number < 10_000; number++) pipe.log.write(lineOf(number))
  assert.equal([pipe.dropped, pipe.entries.length], [0, 10_000])
})

test('a process that ends waits for a slow reader', () => {
  const pipe = new Pipe(0)
  let attempts = 0
  const log = new LogOutput((bytes) => {
    if (++attempts % 3 === 0) pipe.room = 700
    return pipe.take(bytes)
  }, assert.unreachable as never)
  for (const number of [0, 1, 2]) log.write(lineOf(number))
  log.flush()
  assert.is(pipe.text, [0, 1, 2].map(lineOf).join(''))
})

test.run()
