// runs in CI
// time limit: 400 s
/**
 * Transactions just below and above each budget must have the same receipts and digests on every
 * host. Each host is a process with other settings. `MUSIG_OTHER_NODE` names the executable of
 * another version of Node, which then runs every host as well.
 */
import { execFileSync } from 'node:child_process'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { bundle } from '../../../../scripts/build/bundle.mjs'
import { toHex } from '../../../../src/lib/base/bytes.js'
import { SeededRandom } from '../../../../src/lib/base/prng.js'
import { startBlockingKeyedMachine } from '../../../../src/lib/node/execution/keyed/blocking-keyed-machine.js'
import { machineFileName, readMachineCode } from '../../../../src/lib/node/execution/machine-code.js'
import { packageFolder } from '../../../../src/lib/system/package-folder.js'
import { freshSeed } from '../../../fresh-seed.js'
import { skipped } from '../../../skip.js'
import { newFolder, TestBatch } from '../keyed/runtime-bench.js'
import type { Plan } from './execute-plan.js'

/** The stack budget is the largest one, so that the host's own stack is under test too. */
const SOURCE = `import 'musig:sandbox?steps=30000000&memoryMiB=2&stackKiB=4096'
const kept = []
const descend = (n) => n && 1 + descend(n - 1)
const WORK = {
  loop(n) { while (n--); },
  regex: (n) => /a*b/.test('a'.repeat(n)),
  hash(n) { while (n--) sha256('') },
  buffer: (n) => kept.push(new Uint8Array(n)),
  pieces(n) { while (n--) kept.push(new ArrayBuffer(3000)) },
  calls: descend,
  sorts: (n) => n && [1, 2].sort(() => void WORK.sorts(n - 1)),
  json(n) { while (n--) JSON.parse('{"a":[1.5,"é"],"name' + n + '":{}}') },
  parser: (n) => eval('!'.repeat(n) + 1),
}
export function query() { for (;;); }
export function apply({ deps, payload }, state) {
  const { kind, size, ballast } = JSON.parse(new TextDecoder().decode(payload))
  kept.push('x'.repeat(ballast))
  state.set(deps[0], size)
  try { WORK[kind](size) } catch {}
  return { ok: true, result: [kept.length, new Date(2024, 6, 1).getTime()] }
}`
const BUDGET_OF = {
  loop: 'steps',
  regex: 'steps',
  hash: 'steps',
  json: 'steps',
  sorts: 'stack',
  buffer: 'memory',
  pieces: 'memory',
  calls: 'stack',
  parser: 'stack',
}
const HOSTS = [
  { workers: 1, zone: 'UTC', flags: [] },
  { workers: 2, zone: 'America/St_Johns', flags: ['--liftoff-only'] },
  { workers: 4, zone: 'Asia/Tokyo', flags: ['--no-liftoff'] },
]
const BATCHES = 4

const codeIn = async (file: string) => readMachineCode(await machineFileName(file), file)

/** Returns the last size that passes and the first that fails, for each kind of work. */
async function findBoundaries(file: string, random: SeededRandom): Promise<object[]> {
  const machine = await startBlockingKeyedMachine(await codeIn(file), {})
  const scripts = Object.entries(BUDGET_OF).flatMap(([kind, budget]) => {
    const ballast = random.upTo(100_000)
    let [below, above, reason] = [0, budget === 'stack' ? 2 ** 16 : 2 ** 22, '']
    while (above - below > 1) {
      const size = (below + above) >> 1
      const [task] = new TestBatch(0, [{ deps: ['k0'], script: { kind, size, ballast } }]).tasks
      assert.ok(task)
      const receipt = machine.apply(task.transaction, task.position)
      if (receipt.ok) below = size
      else [above, reason] = [size, receipt.reason]
    }
    assert.ok(below > 0 && reason.endsWith(budget), `${kind} of ${above}: ${reason}`)
    return [below, above].map((size) => ({ kind, size, ballast }))
  })
  machine.close()
  return scripts
}

const program = join(packageFolder, `node_modules/.cache/execute-plan-${process.pid}.mjs`)
test.before(() => bundle('test/node/execution/sandbox/execute-plan.ts', program))
test.after(() => rmSync(program))

const seed = freshSeed()
test(`receipts and digests at the edge of each budget are equal on all hosts (seed ${seed})`, async () => {
  const [random, file] = [new SeededRandom(seed), join(newFolder(), 'machine.mjs')]
  writeFileSync(file, SOURCE)
  const scripts = await findBoundaries(file, random)
  const batches = Array.from({ length: BATCHES }, () =>
    scripts
      .map((script) => ({ script, rank: random.uint32() }))
      .sort((a, b) => a.rank - b.rank)
      .map(({ script }) => ({ deps: [`k${random.upTo(9)}`], script })),
  )
  const serial = await startBlockingKeyedMachine(await codeIn(file), {})
  const receipts = batches.map((batch, number) =>
    new TestBatch(number, batch).tasks.map(({ transaction, position }) => serial.apply(transaction, position)),
  )
  const expected = { receipts, digest: toHex(serial.digest()) }
  serial.close()
  assert.is(2 * receipts.flat().filter(({ ok }) => ok).length, BATCHES * scripts.length)

  const other = process.env.MUSIG_OTHER_NODE
  if (!other) skipped(1, 'MUSIG_OTHER_NODE names no other version of Node', 'other-node')
  for (const node of other ? [process.execPath, other] : [process.execPath])
    for (const { workers, zone, flags } of HOSTS) {
      const plan: Plan = { file, batches, workers, restartAt: random.pick([1, 2, 3]) }
      const env = { ...process.env, TZ: zone }
      const output = execFileSync(node, [...flags, program, JSON.stringify(plan)], { env })
      assert.equal(JSON.parse(output.toString()), expected, `${node} with ${workers} workers in ${zone}`)
    }
})

test.run()
