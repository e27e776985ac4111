// runs in CI
// time limit: 300 s
/** A node keeps nothing of the earlier versions of a sandboxed application but their files. */
import { readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Worker } from 'node:worker_threads'
import { test } from 'uvu'
import { present } from '../../../../src/lib/base/errors.js'
import { installMachineFile } from '../../../../src/lib/node/execution/machine-files.js'
import { checkMachineFile } from '../../../../src/lib/node/execution/state-machine-loader.js'
import { heldMb } from '../../../held-memory.js'
import { isLongRun } from '../../../long-run.js'
import { until } from '../../../until.js'
import { applied, batch, expectedResults, migrated, tx, upgrade, type Version } from './history.js'
import { RealDisk } from './real-disk.js'
import { TestNode } from './test-node.js'

const UPGRADES = isLongRun ? 100 : 4

const sourceOf = (number: number) => `import 'musig:sandbox'
export const dataVersion = ${number + 1}
export function apply({ deps }, state) {
  for (const key of deps) state.set(key, (${applied})(state.get(key) ?? 0, 1, ${number}))
  return { ok: true, result: [${number}, ...deps.map((key) => state.get(key))] }
}
export const query = (path, values) => ({ value: values.get(path) })
export const migrate = (key, value) => [[key, (${migrated})(value, ${number})]]`

class SandboxDisk extends RealDisk {
  readonly #names: string[] = []

  async installNext(): Promise<Version> {
    const [number, file] = [this.#names.length, join(this.folder, 'next.mjs')]
    writeFileSync(file, sourceOf(number))
    const { digest } = await installMachineFile(this.folder, file)
    this.#names.push(this.#names[0]?.replace(/^sha256:\w+/, digest) ?? (await checkMachineFile(file)))
    return { number, isKeyed: true, fixes: 0 }
  }

  override nameOf({ number }: Version): string {
    return present(this.#names[number], 'the name of a version')
  }
}

test(`${UPGRADES} upgrades leave no threads, state machines or descriptors behind`, async () => {
  const [disk, threads, machines] = [new SandboxDisk(), new Set<Worker>(), [] as WeakRef<object>[]]
  process.on('worker', (thread) => threads.add(thread.once('exit', () => threads.delete(thread))))
  const genesis = await disk.installNext()
  const node = await new TestNode(disk, genesis).restart()
  node.takesCheckpoint = () => true
  const descriptors = () => readdirSync('/dev/fd').length
  let first: { threads: number; descriptors: number } | undefined
  try {
    for (let i = 0; i < UPGRADES; i++) {
      node.add(batch(tx('ab')), upgrade(await disk.installNext()), batch(tx('bc')))
      await node.assertResults(expectedResults(genesis, node.journal))
      machines.push(new WeakRef(node.runtime.machine))
      first ??= { threads: threads.size, descriptors: descriptors() }
    }
    // A pool starts its second thread on demand, and a thread has four descriptors.
    const before = present(first, 'the first measurement')
    await until('the old threads end', () => threads.size <= before.threads + 1, 60_000)
    await until('their descriptors close', () => descriptors() <= before.descriptors + 8, 60_000)
    const areReleased = () => heldMb() > 0 && machines.filter((one) => one.deref()).length <= 2
    await until('the old state machines are released', areReleased, 30_000, 250)
    await node.restart()
    await node.assertResults(expectedResults(genesis, node.journal))
  } finally {
    await node.stop()
  }
})

test.run()
