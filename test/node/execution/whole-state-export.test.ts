// runs in CI

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Executor } from '../../../src/lib/node/execution/executor.js'
import { machineFileName, readMachineCode } from '../../../src/lib/node/execution/machine-code.js'
import { captureCommittedState } from '../../../src/lib/node/execution/state-capture.js'
import { WholeStateRuntime } from '../../../src/lib/node/execution/whole-state/whole-state-runtime.js'
import type { ExecutedBatch } from '../../../src/lib/protocol/core/events-and-effects.js'
import { transactionOf } from '../../../src/lib/protocol/machines/compliance-test-harness.js'
import type { Manifest } from '../../../src/lib/protocol/model/manifest.js'
import { OWN_WORK } from '../../../src/lib/system/caller.js'

/** Counts transactions, and exits at the query `kill`. */
const PROGRAM = `#!${process.execPath}
let count = 0
require('node:readline').createInterface({ input: process.stdin }).on('line', (line) => {
  const { id, call, path, snapshot } = JSON.parse(line)
  if (path === 'kill') process.exit(2)
  if (call === 'restore') count = Number(snapshot)
  if (call === 'apply') count++
  const values = { apply: { ok: true }, digest: String(count).padStart(64, '0'), snapshot: '0' + count }
  console.log(JSON.stringify({ id, value: values[call] ?? null }))
})`

const folder = mkdtempSync(join(tmpdir(), 'musig-whole-state-export-'))
const file = join(folder, 'counter')
writeFileSync(file, PROGRAM, { mode: 0o755 })
test.after(() => rmSync(folder, { recursive: true, force: true }))

function batchAt(height: number): ExecutedBatch {
  const id = String(height).repeat(64)
  const content = { transactions: [transactionOf({ deps: ['a'], payload: id })], txIds: [id], bytes: new Uint8Array() }
  const batch = { id, epoch: 0, initiator: 0, sequence: height, time: 0, keys: ['a'], ...content }
  return {
    batch,
    heights: new Map([['a', height]]),
    skipped: new Map(),
    certificate: { type: 'fast' },
    value: {},
  } as unknown as ExecutedBatch
}

for (const path of ['fine', 'kill'])
  test(`an export has the state that its header names, behind the query “${path}”`, async () => {
    const machine = await machineFileName(file)
    const runtime = await WholeStateRuntime.start(await readMachineCode(machine, file), { failed() {} })
    // The timer of a capture does not keep the process alive.
    const keepAlive = setInterval(() => {}, 1000)
    try {
      const executor = new Executor(runtime)
      executor.queue.add(batchAt(1))
      runtime.query(path, undefined, OWN_WORK).catch(() => {})
      for (const height of [2, 3]) executor.queue.add(batchAt(height))
      const state = await captureCommittedState(executor, { machine } as Manifest, true, () => undefined)
      assert.equal([state.header.source.batches, state.type === 'snapshot' && state.snapshot[0]], [1, 1])
    } finally {
      clearInterval(keepAlive)
      await runtime.close()
    }
  })

test.run()
