/** Drives a keyed runtime as a node's execution queue does, and records what it reports. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { utf8 } from '../../../../src/lib/base/bytes.js'
import { sha256Id } from '../../../../src/lib/base/hash.js'
import type { KeyedRuntime } from '../../../../src/lib/node/execution/keyed/keyed-runtime.js'
import {
  PooledKeyedRuntime,
  type PooledRuntimeOptions,
} from '../../../../src/lib/node/execution/keyed/pooled-keyed-runtime.js'
import { type MachineCode, machineFileName, readMachineCode } from '../../../../src/lib/node/execution/machine-code.js'
import type { BatchTasks, Task } from '../../../../src/lib/node/execution/machine-runtime.js'
import { MachineMonitor } from '../../../../src/lib/node/execution/state-machine-monitor.js'
import { LevelValueStore } from '../../../../src/lib/node/storage/leveldb-value-store.js'
import type { Receipt } from '../../../../src/lib/protocol/machines/state-machine.js'
import type { Script } from './scripted-machine.js'

const root = mkdtempSync(join(tmpdir(), 'musig-keyed-'))
process.on('exit', () => rmSync(root, { recursive: true, force: true }))

export const newFolder = () => mkdtempSync(join(root, 'folder-'))

export async function codeOf(source: string, name = 'machine.mjs'): Promise<MachineCode> {
  const file = join(newFolder(), name)
  writeFileSync(file, source, { mode: 0o700 })
  return readMachineCode(`${await machineFileName(file)}/keyed`, file)
}

export async function openValues(folder = newFolder()): Promise<LevelValueStore> {
  const values = await LevelValueStore.open(folder, {
    failed(error) {
      throw error
    },
  })
  await values.startFrom()
  return values
}

export async function startPooled(
  code: MachineCode,
  options: Partial<PooledRuntimeOptions> = {},
): Promise<PooledKeyedRuntime> {
  const values = options.values ?? (await openValues())
  return PooledKeyedRuntime.start({ code, monitor: new MachineMonitor('test'), ...options, values })
}

export interface Scripted<Payload = Script> {
  deps: string[]
  script?: Payload
}

export class TestBatch implements BatchTasks {
  readonly batchId: string
  readonly tasks: Task[]
  readonly isReplay = false
  collectsGarbageBefore?: number
  readonly receipts: (Receipt | undefined)[]
  /** The reasons of the fatal tasks, by index. */
  readonly fatal = new Map<number, string>()
  #deferrals = 0

  constructor(
    readonly number: number,
    readonly transactions: readonly Scripted<object>[],
  ) {
    const batchId = sha256Id(utf8(`batch ${number}`))
    const heights = new Map(transactions.flatMap(({ deps }) => deps.map((key) => [key, number + key.length])))
    this.batchId = batchId
    this.receipts = transactions.map(() => undefined)
    this.tasks = transactions.map(({ deps, script = {} }, index) => {
      const [payload, nonce] = [utf8(JSON.stringify(script)), Uint8Array.of(number)]
      return {
        transaction: { deps, payload, nonce, client: null, expiry: null, signature: null },
        position: { batchId, index, heights, txId: sha256Id(utf8(`${number} ${index}`)) },
      }
    })
  }

  get isComplete(): boolean {
    return this.#deferrals === 0 && !this.receipts.includes(undefined)
  }

  /** The indexes of the tasks that have receipts. */
  get finished(): number[] {
    return this.receipts.flatMap((receipt, index) => (receipt ? [index] : []))
  }

  txId(index: number): string {
    return this.tasks[index]?.position.txId ?? ''
  }

  onReceipt({ position: { index } }: Task, receipt: Receipt): void {
    if (this.receipts[index]) throw new Error(`task ${index} of batch ${this.number} got a second receipt`)
    this.receipts[index] = receipt
  }

  onFatal({ position: { index } }: Task, reason: string): void {
    this.fatal.set(index, reason)
  }

  onBlocked(): void {}

  defer(): () => void {
    this.#deferrals++
    return () => void this.#deferrals--
  }
}

export class Bench<Runtime extends KeyedRuntime = PooledKeyedRuntime, Payload extends object = Script> {
  readonly batches: TestBatch[] = []
  committed = 0

  constructor(readonly runtime: Runtime) {}

  start(transactions: readonly Scripted<Payload>[], collectsGarbageBefore?: number): TestBatch {
    const batch = new TestBatch(this.batches.length, transactions)
    if (collectsGarbageBefore !== undefined) batch.collectsGarbageBefore = collectsGarbageBefore
    this.batches.push(batch)
    this.runtime.start(batch)
    return batch
  }

  /** Commits the oldest batch if it is complete, and returns whether it was. */
  commitOne(): boolean {
    const batch = this.batches[this.committed]
    if (!batch?.isComplete || this.runtime.prepareCommit(batch)) return false
    this.runtime.commit(batch)
    this.committed++
    return true
  }

  /** Commits what is complete, and returns whether that was everything. */
  commitAll(): boolean {
    while (this.commitOne());
    return this.committed === this.batches.length
  }
}
