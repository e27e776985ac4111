/** The folder of a test node that runs real machine files, in threads and with a value store. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import * as assert from 'uvu/assert'
import { toHex, utf8 } from '../../../../src/lib/base/bytes.js'
import { sha256 } from '../../../../src/lib/base/hash.js'
import type { Executor } from '../../../../src/lib/node/execution/executor.js'
import { findMachineFile } from '../../../../src/lib/node/execution/machine-files.js'
import { InstalledVersion } from '../../../../src/lib/node/execution/versions/installed-version.js'
import { captureCheckpointState } from '../../../../src/lib/node/replica/checkpoints/checkpoint.js'
import type { MachineState } from '../../../../src/lib/node/storage/checkpoint-files.js'
import { LazyValueStore } from '../../../../src/lib/node/storage/checkpoint-values.js'
import { applied, migrated, type Version } from './history.js'
import type { Disk } from './test-node.js'

const root = mkdtempSync(join(tmpdir(), 'musig-versions-'))
process.on('exit', () => rmSync(root, { recursive: true, force: true }))

/** Returns the module of a version. */
export function sourceOf({ number, isKeyed, fixes, breaks, migration }: Version): string {
  const common = `
    ${breaks === 'load' ? "throw new Error('it does not load')" : ''}
    const applied = ${applied}
    const migrated = ${migrated}
    function run({ deps, payload }, get, set) {
      const { amount, needs } = JSON.parse(new TextDecoder().decode(payload))
      if (needs > ${fixes}) process.exit(1)
      for (const key of deps) set(key, applied(get(key) ?? 0, amount, ${number}))
      return { ok: true, result: [${number}, ...deps.map(get)] }
    }
    function convert(entries) {
      ${breaks === 'migrate' ? (number % 2 ? "throw new Error('its migration throws')" : 'process.exit(1)') : ''}
      return ${migration ?? `entries.map(([key, value]) => [key, migrated(value, ${number})])`}
    }
    const encode = (entries) => Buffer.from(JSON.stringify([...entries].sort()))
    // The snapshot of a built-in state machine becomes one entry with its length.
    const decode = (bytes) => (bytes[0] === 0x5b ? JSON.parse(Buffer.from(bytes).toString()) : [['e', bytes.length]])`
  const keyed = `
    export const apply = (transaction, state) => run(transaction, (key) => state.get(key), (key, value) => state.set(key, value))
    export const query = (path, values) => ({ value: values.get(path) })
    export const migrate = (key, value) => convert([[key, value]])
    export const migrateSnapshot = (snapshot) => convert(decode(snapshot))`
  const whole = `
    import { createHash } from 'node:crypto'
    export default class {
      values = new Map()
      check() {}
      apply(transaction) { return run(transaction, (key) => this.values.get(key), (key, value) => this.values.set(key, value)) }
      query(path) { return { value: this.values.get(path) } }
      keysOf(path) { return [path] }
      digest() { return createHash('sha256').update(this.snapshot()).digest() }
      snapshot() { return encode(this.values) }
      restore(snapshot) { this.values = new Map(decode(snapshot)) }
      migrate(snapshot) { return encode(convert(decode(snapshot))) }
    }`
  return common + (isKeyed ? keyed : whole)
}

export class RealDisk implements Disk {
  readonly missing = new Set<number>()
  readonly folder = mkdtempSync(join(root, 'node-'))
  /** The number of times that all entries of the value store were replaced. */
  migrations = 0
  #values: LazyValueStore | undefined
  #version: InstalledVersion | undefined
  #checkpoint: MachineState | undefined
  #writing: Promise<unknown> = Promise.resolve()

  /** Also installs the version's file, unless it is to be missing. */
  nameOf(version: Version): string {
    const source = sourceOf(version)
    const digest = toHex(sha256(utf8(source)))
    mkdirSync(join(this.folder, 'machines'), { recursive: true })
    if (!this.missing.has(version.number)) writeFileSync(join(this.folder, 'machines', `${digest}.mjs`), source)
    return `sha256:${digest}/${version.isKeyed ? 'keyed' : '3'}`
  }

  async open(version: Version): Promise<InstalledVersion> {
    const { folder } = this
    const failed = (error: Error) => assert.unreachable(error.message)
    const values = new LazyValueStore(folder, { failed })
    this.#values = values
    assert.ok(await values.restore(this.#checkpoint), 'the value store has the checkpoint')
    const name = this.nameOf(version)
    this.#version = await InstalledVersion.open({
      ...{ name, folder, failed, workers: 2 },
      file: await findMachineFile(folder, name),
      log: { error() {}, warn() {}, info() {} },
      openValues: async () => this.#counting(await values.open()),
    })
    const [snapshot] = this.#checkpoint && !this.#checkpoint.kind ? this.#checkpoint.parts : []
    if (snapshot) this.#version.runtime.machine.restore(snapshot)
    return this.#version
  }

  #counting<Store extends { replace(...args: never[]): Promise<void> }>(store: Store): Store {
    const { replace } = Object.getPrototypeOf(store) as Store
    store.replace = (...args) => {
      this.migrations++
      return replace.apply(store, args)
    }
    return store
  }

  capture(executedBatches: number): void {
    const state = captureCheckpointState(
      { machine: this.#version?.runtime.machine, executedBatches } as Executor,
      false,
    )
    this.#checkpoint = state
    const values = this.#values
    this.#writing = this.#writing.then(() => state.beforeWrite?.()).then(() => values?.trim(state))
  }

  async close(): Promise<void> {
    await this.#writing
    await this.#values?.close()
    this.#values = undefined
  }
}
