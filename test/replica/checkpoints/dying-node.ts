/**
 * A process that feeds a store, and sends itself SIGKILL at the first step of checkpointing or
 * pruning that is not in a list. Arguments: the folder, `--snapshot-every` or 0 for retention, the
 * number of epochs, and the list as JSON. It prints the step and the number of durable records.
 */
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { basename, join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import { isReconfiguration } from '../../../src/lib/core/model/dependency-keys.js'
import { LazyValueStore } from '../../../src/lib/storage/checkpoint-values.js'
import { History, PERIOD, START } from './epochs.js'

const [folder = '', every, epochs, list = '[]'] = process.argv.slice(2)
const survived = new Set<string>(JSON.parse(list))
const history = new History(Number(epochs), every === '0')
history.time = START + 100 * PERIOD
let durable: (() => number) | undefined

function reach(action: string, path: unknown): void {
  const file = basename(String(path)).replace(/-\d+/, '')
  if (!durable || !/^(base|checkpoint|candidate|outlines|offsets|indexes|records|values)/.test(file)) return
  const isCollecting = fs.readdirSync(folder).filter((name) => name.startsWith('outlines-')).length > 1
  const step = `${action} ${file}${isCollecting && file === 'checkpoint.new' ? ' in a collection' : ''}`
  if (survived.has(step)) return
  fs.writeSync(1, JSON.stringify({ step, durable: durable() }))
  process.kill(process.pid, 'SIGKILL')
}

const paths = new Map<number, unknown>()
const { openSync, fdatasync, rmSync } = fs
const { rename } = fs.promises
const { clear } = ClassicLevel.prototype
fs.openSync = (path, flags, mode) => {
  const descriptor = openSync(path, flags, mode)
  paths.set(descriptor, path)
  if (flags === 'w+') reach('created', path)
  return descriptor
}
fs.rmSync = (path, options) => {
  const existed = fs.existsSync(path)
  rmSync(path, options)
  if (existed) reach('deleted', path)
}
fs.promises.rename = (from, to) => rename(from, to).then(() => reach('renamed', from))
Object.assign(fs, {
  fdatasync(descriptor: number, done: fs.NoParamCallback) {
    reach('wrote', paths.get(descriptor))
    fdatasync(descriptor, done)
  },
})
ClassicLevel.prototype.clear = async function (this: ClassicLevel, range: object = {}) {
  await clear.call(this, range)
  reach('cleared', this.location)
}
syncBuiltinESMExports()

const { trim } = LazyValueStore.prototype
LazyValueStore.prototype.trim = async function (this: LazyValueStore, machine) {
  await trim.call(this, machine)
  await (await this.open()).flush()
  if (life.store.files.hasBase) reach('trimmed', 'values')
}

const areTaken = () => fs.existsSync(join(folder, 'checkpoint'))
const life = await history.open(folder, { every: Number(every), areTaken })
durable = () => life.store.durable
// Each epoch is pruned before the next one begins, so that a restart repeats the unfinished steps.
const epochEnds = history.records.flatMap((record, at) =>
  record.type === 'batch' && isReconfiguration(record.batch.keys) ? at : [],
)
for (const end of [...epochEnds.slice(2), history.records.length].filter((at) => at >= life.store.written)) {
  const records = history.records.slice(0, end)
  await history.feed(life, records)
  await history.prune(life, records)
}
await life.end(true)
