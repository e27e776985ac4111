// runs in CI
/** Which workers of a pool get the writes of a sandboxed application. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { mock } from 'node:test'
import { setImmediate as yieldToEventLoop } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { PoolWorker } from '../../../../src/lib/node/execution/keyed/pool-worker.js'
import type { PooledKeyedRuntime } from '../../../../src/lib/node/execution/keyed/pooled-keyed-runtime.js'
import { machineFileName, readMachineCode } from '../../../../src/lib/node/execution/machine-code.js'
import { Pace } from '../../../../src/lib/node/execution/pace.js'
import { until } from '../../../until.js'
import { Bench, newFolder, startPooled } from './runtime-bench.js'

const APPLICATION = `import 'musig:sandbox?steps=50000000'
export function apply({ payload }) {
  const { isEndless } = JSON.parse(new TextDecoder().decode(payload))
  while (isEndless);
  return { ok: true, result: null }
}`

test('one worker gets all light writes, unless a core is spare', async () => {
  const file = join(newFolder(), 'loop.mjs')
  writeFileSync(file, APPLICATION)
  let spareCores = 0
  const code = await readMachineCode(await machineFileName(file), file)
  const runtime = await startPooled(code, { workers: 2, spareCores: () => spareCores })
  const bench = new Bench<PooledKeyedRuntime, { isEndless: boolean }>(runtime)
  const runs = mock.method(PoolWorker.prototype, 'run').mock
  /** Executes unrelated batches, and returns whether more than one worker took part. */
  async function isShared(size: number, isEndless = false): Promise<boolean> {
    runs.resetCalls()
    for (let batch = 0; batch < 4; batch++) {
      bench.start(Array.from({ length: size }, (_, i) => ({ deps: [`${batch}:${i}`], script: { isEndless } })))
      await yieldToEventLoop()
    }
    await until('the batches are committed', () => bench.commitAll())
    return new Set(runs.calls.map((call) => call.this)).size > 1
  }
  // On any machine, all calls now seem as late as those of a cold worker.
  mock.getter(Pace.prototype, 'isSlow', () => true)
  try {
    await until('costly writes use both workers', () => isShared(3, true))
    await until('the first worker has had enough light calls', async () => !(await isShared(150)))
    assert.not.ok(await isShared(150))
    spareCores = 1
    await until('the spare core is used', () => isShared(150))
  } finally {
    mock.reset()
    await runtime.close()
  }
})

test.run()
