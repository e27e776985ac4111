/** Concurrent reads reach the read barrier together, and a lone read does not wait. */
import { setImmediate as nextTurn } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { ReadGatherer } from '../../../src/lib/node/api/reads/read-gatherer.js'

test('reads that follow each other start at once, even after a failure', async () => {
  const gatherer = new ReadGatherer()
  for (let read = 1, started = 0; read <= 3; read++) {
    const ended = gatherer.run(() => Promise.reject(started++))
    assert.is(started, read)
    await ended.catch(() => {})
  }
})

test('reads that arrive during another one start together, each with its own barrier, even if that one is stuck', async () => {
  const gatherer = new ReadGatherer()
  void gatherer.run(() => new Promise(() => {}))
  let started = 0
  const countStarted = async () => {
    started++
    await nextTurn()
    return started
  }
  const reads = Array.from({ length: 5 }, () => gatherer.run(countStarted))
  assert.is(started, 0)
  assert.equal(await Promise.all(reads), [5, 5, 5, 5, 5])
})

test.run()
