// runs in CI
// time limit: 600 s
/** `kill -9` at each step of checkpointing and pruning loses nothing. */
import { spawnSync } from 'node:child_process'
import { cpSync, existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { bundled } from '../../bundled-scripts.js'
import { History } from './epochs.js'

const NODE = await bundled(new URL('dying-node.ts', import.meta.url))
const EPOCHS = 10
const home = mkdtempSync(join(tmpdir(), 'checkpoint-kill-'))
test.after(() => rmSync(home, { recursive: true, force: true }))

const writing = (file: string) => ['created', 'wrote', 'renamed'].map((action) => `${action} ${file}`)
const STEPS = [
  ...['checkpoint.new', 'checkpoint.new in a collection', 'base.new'].flatMap(writing),
  ...['outlines', 'offsets'].flatMap((file) => [`created ${file}`, `wrote ${file}`, `deleted ${file}`]),
  ...['wrote indexes', 'cleared records', 'trimmed values'],
]

for (const [policy, every, steps] of [
  ['retention', 0, [...STEPS, ...writing('candidate.new'), 'deleted candidate']],
  // Both policies write a file in the same way, so this one omits the steps before a rename.
  ['--snapshot-every', 3, STEPS.filter((step) => !/^wrote|^created .*new/.test(step))],
] as const)
  test(`a signer with ${policy} that is killed at each step answers like one that never was`, async () => {
    const history = new History(EPOCHS, every === 0)
    const [folder, copy, reference] = [join(home, `${every}`), join(home, 'copy'), join(home, `${every}-reference`)]
    const killedAt = STEPS.filter((step) => !steps.includes(step))
    for (let [isDone, hadCheckpoint] = [false, false]; !isDone; ) {
      const args = [NODE, folder, String(every), String(EPOCHS), JSON.stringify(killedAt)]
      const { status, signal, stdout, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8' })
      isDone = status === 0
      assert.ok(isDone || signal === 'SIGKILL', `after “${killedAt.at(-1)}”: ${stderr}`)
      const { step, durable } = isDone ? { step: 'the end', durable: history.records.length } : JSON.parse(stdout)
      killedAt.push(step)
      const hasCheckpoint = existsSync(join(folder, 'checkpoint'))
      assert.ok(hasCheckpoint || !hadCheckpoint, `${step}: the next start is fast`)
      hadCheckpoint = hasCheckpoint
      let expected: unknown
      // The base must be enough too, because a rollback may need it at any time.
      for (const usesBase of [false, true]) {
        cpSync(folder, copy, { recursive: true })
        if (usesBase) rmSync(join(copy, 'checkpoint'), { force: true })
        const life = await history.open(copy, { every })
        assert.ok(life.store.written >= durable, `${step}: all acknowledged records are there`)
        expected ??= await history.expected(reference, history.records.slice(0, life.store.written))
        assert.equal([life.said, history.answers(life)], [[], expected], step)
        await life.end(false)
        rmSync(copy, { recursive: true })
      }
    }
    assert.equal(
      steps.filter((step) => !killedAt.includes(step)),
      [],
      'every step was reached',
    )
    assert.is(readdirSync(folder).filter((name) => /^(outlines|offsets|candidate)-/.test(name)).length, 2)
  })

test.run()
