/** Tasks that share turns let other work run between any two of them. */

import { setImmediate as yieldToEventLoop } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { OWN_WORK } from '../../src/lib/system/caller.js'
import { awaitTurn } from '../../src/lib/system/shared-turns.js'

test('each turn of the event loop resumes one task, and the tasks alternate', async () => {
  const log: string[] = []
  const task = async (name: string) => {
    for (let i = 0; i < 2; i++) {
      await awaitTurn(OWN_WORK)
      log.push(name)
    }
  }
  const tasks = Promise.all([task('a'), task('b')])
  for (let i = 0; i < 4; i++) {
    await yieldToEventLoop()
    log.push('-')
  }
  await tasks
  assert.is(log.join(''), '-a-b-a-b')
})

test.run()
