// runs in CI
/** A kill at each step of checkpointing and pruning loses nothing. The store is on a virtual disk. */
import { basename } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { isReconfiguration } from '../../../../src/lib/protocol/model/dependency-keys.js'
import { type Clock, systemClock } from '../../../../src/lib/system/clock.js'
import { mount } from '../../../../src/lib/system/disk.js'
import { Dice } from '../../../simulation/dice.js'
import { VirtualDisk } from '../../../simulation/replicas/virtual-disk.js'
import { Folder } from '../../../simulation/replicas/virtual-files.js'
import { History, PERIOD, START } from './epochs.js'

const EPOCHS = 10
const writing = (file: string) => ['created', 'wrote', 'renamed'].map((action) => `${action} ${file}`)
const STEPS = [
  ...['checkpoint.new', 'checkpoint.new in a collection', 'base.new'].flatMap(writing),
  ...['outlines', 'offsets'].flatMap((file) => [`created ${file}`, `wrote ${file}`, `deleted ${file}`]),
  ...['wrote indexes', 'cleared records', 'trimmed values'],
]

/** The disk's short delays take one turn of the event loop. */
const CLOCK: Clock = {
  ...systemClock,
  setTimer(delayMs, fire, isBackground) {
    if (delayMs >= 5) return systemClock.setTimer(delayMs, fire, isBackground)
    const immediate = setImmediate(fire)
    return () => clearImmediate(immediate)
  },
}
let disks = 0

/** Mounts a new disk with a store. */
function insert(store: Folder): { path: string; disk: VirtualDisk } {
  const mountPoint = `/virtual/${disks++}`
  const disk = new VirtualDisk(mountPoint, new Folder(new Map([['store', store]])), CLOCK, new Dice('kill'))
  mount(mountPoint, disk)
  return { path: `${mountPoint}/store`, disk }
}

interface Remains {
  step: string
  store: Folder
  /** The number of acknowledged records. */
  durable: number
}

/** Feeds a node, and returns what a kill leaves at the first step that is not in a list. */
async function runUntilKilled(history: History, store: Folder, every: number, survived: string[]): Promise<Remains> {
  const { path, disk } = insert(store)
  history.time = START + 100 * PERIOD
  const life = await history.open(path, { every, areTaken: () => store.entries.has('checkpoint') })
  let remains: Remains | undefined
  const reach = (change: string) => {
    const [action, name = ''] = change.split(' ')
    const file = basename(name).replace(/-\d+/, '')
    if (!/^(base|checkpoint|candidate|outlines|offsets|indexes|records|values)/.test(file)) return
    const isCollecting = [...store.entries.keys()].filter((other) => other.startsWith('outlines-')).length > 1
    const step = `${action} ${file}${isCollecting && file === 'checkpoint.new' ? ' in a collection' : ''}`
    if (!survived.includes(step)) remains ??= { step, store: store.copy(), durable: life.store.durable }
  }
  const { rows } = store.entries.get('records') as Folder
  let rowCount = rows.size
  disk.onChange = reach
  disk.onStep = () => {
    if (rows.size < rowCount) reach('cleared records')
    rowCount = rows.size
  }
  const { values, files } = life.store
  const trim = values.trim.bind(values)
  values.trim = async (machine) => {
    await trim(machine)
    await (await values.open()).flush()
    if (files.hasBase) reach('trimmed values')
  }
  // Each epoch is pruned before the next one begins, so that a restart repeats the unfinished steps.
  const epochEnds = history.records.flatMap((record, at) =>
    record.type === 'batch' && isReconfiguration(record.batch.keys) ? at : [],
  )
  for (const end of [...epochEnds.slice(2), history.records.length].filter((at) => at >= life.store.written)) {
    const records = history.records.slice(0, end)
    if (!remains) await history.feed(life, records)
    if (!remains) await history.prune(life, records)
  }
  await life.end(true)
  history.time = START
  return remains ?? { step: 'the end', store, durable: history.records.length }
}

for (const [policy, every, steps] of [
  ['retention', 0, [...STEPS, ...writing('candidate.new'), 'deleted candidate']],
  // Both policies write a file in the same way, so this one omits the steps before a rename.
  ['--snapshot-every', 3, STEPS.filter((step) => !/^wrote|^created .*new/.test(step))],
] as const)
  test(`a signer with ${policy} that is killed at each step answers like one that never was`, async () => {
    const history = new History(EPOCHS, every === 0)
    const reference = insert(new Folder()).path
    const killedAt = STEPS.filter((step) => !steps.includes(step))
    let store = new Folder()
    for (let hadCheckpoint = false; !killedAt.includes('the end'); ) {
      const { step, durable, store: left } = await runUntilKilled(history, store, every, killedAt)
      killedAt.push(step)
      store = left
      assert.ok(store.entries.has('checkpoint') || !hadCheckpoint, `${step}: the next start is fast`)
      hadCheckpoint = store.entries.has('checkpoint')
      let expected: unknown
      // The base must be enough too, because a rollback may need it at any time.
      for (const usesBase of [false, true]) {
        const copy = store.copy()
        if (usesBase) copy.entries.delete('checkpoint')
        const life = await history.open(insert(copy).path, { every })
        assert.ok(life.store.written >= durable, `${step}: all acknowledged records are there`)
        expected ??= await history.expected(reference, history.records.slice(0, life.store.written))
        assert.equal([life.said, history.answers(life)], [[], expected], step)
        await life.end(false)
      }
    }
    assert.equal(
      steps.filter((step) => !killedAt.includes(step)),
      [],
      'every step was reached',
    )
    assert.is([...store.entries.keys()].filter((name) => /^(outlines|offsets|candidate)-/.test(name)).length, 2)
  })

test.run()
