/** Tests the runtime of built-in keyed state machines, and its garbage collection. */

import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { InlineKeyedRuntime } from '../../../../src/lib/node/execution/keyed/inline-keyed-runtime.js'
import { MachineMonitor } from '../../../../src/lib/node/execution/state-machine-monitor.js'
import { InMemoryKeyedMachine } from '../../../../src/lib/protocol/machines/in-memory-keyed-machine.js'
import type { KeyedApplication } from '../../../../src/lib/protocol/machines/keyed-application.js'
import { OWN_WORK } from '../../../../src/lib/system/caller.js'
import { until } from '../../../until.js'
import { Bench, newFolder, openValues } from './runtime-bench.js'
import { scriptedMachine, serialMachine } from './scripted-machine.js'

/** Its garbage collection deletes every key but `b`. */
const application: KeyedApplication = {
  ...(await serialMachine(scriptedMachine())).application,
  startGarbageCollection() {
    const writes = new Map<string, undefined>()
    return { add: (key) => key === 'b' || !!writes.set(key, undefined), finish: () => writes }
  },
}

test('receipts come at once, except behind a garbage collection, which a restart does not repeat', async () => {
  const folder = newFolder()
  for (const isRestart of [false, true]) {
    const values = await openValues(folder)
    const bench = new Bench(new InlineKeyedRuntime(application, values, new MachineMonitor('test'), assert.not))
    bench.start([{ deps: ['a', 'b'] }])
    assert.ok(bench.commitAll())
    bench.start([{ deps: ['c'] }])
    bench.start([], 1)
    bench.start([{ deps: ['a'] }])
    assert.equal(
      bench.batches.map(({ isComplete }) => isComplete),
      [true, true, isRestart, isRestart],
    )
    const answer = await bench.runtime.query('*', undefined, OWN_WORK)
    await until('all commits', () => bench.commitAll())
    const serial = new InMemoryKeyedMachine(application)
    for (const { tasks, receipts, collectsGarbageBefore } of bench.batches) {
      if (collectsGarbageBefore) serial.collectGarbage(collectsGarbageBefore)
      assert.equal(
        receipts,
        tasks.map(({ transaction, position }) => serial.apply(transaction, position)),
      )
    }
    assert.equal([answer, bench.runtime.digest()], [serial.query('*'), serial.digest()])
    await values.flush()
    await bench.runtime.close()
  }
})

test('a batch with large writes waits until its earlier ones are in the store', async () => {
  const bench = new Bench(
    new InlineKeyedRuntime(application, await openValues(), new MachineMonitor('test'), assert.not),
  )
  const batch = bench.start([...'abcdefghijklmnopqrstuvwxyz'].map((key) => ({ deps: [key], script: { pad: 500_000 } })))
  assert.ok(batch.finished.length < 20)
  await until('the commit', () => bench.commitAll())
  const serial = new InMemoryKeyedMachine(application)
  for (const { transaction, position } of batch.tasks) serial.apply(transaction, position)
  assert.equal(bench.runtime.digest(), serial.digest())
  await bench.runtime.close()
})

test.run()
