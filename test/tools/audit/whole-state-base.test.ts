// runs in CI
/** A true base is not called false because the application fails on the auditor's machine. */
import assert from 'node:assert/strict'
import { existsSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import { LiveCluster } from '../../commands/live-cluster.js'
import { until } from '../../until.js'

const cluster = new LiveCluster()
test.after(() => cluster.end())

test('an application that fails to restore or digest a base makes the audit inconclusive', async () => {
  const history = join(cluster.folder, 'history')
  const machine = cluster.file(
    'counter.mjs',
    `import fs from 'node:fs'
    const fails = (call) => fs.existsSync(${JSON.stringify(cluster.folder)} + '/' + call)
    export default () => {
      let count = 0
      return {
        check() {},
        apply: () => ({ ok: true, result: ++count }),
        query: () => count,
        digest() {
          if (count > 0 && fails('digest')) throw new RangeError('out of memory')
          return new Uint8Array(32).fill(count + 1)
        },
        snapshot: () => Uint8Array.of(count),
        restore([saved]) {
          if (saved > 0 && fails('restore')) process.exit(1)
          count = saved
        },
      }
    }`,
  )
  const sink = `--sink=history:${history},base-every=1s`
  await cluster.good([
    'cluster',
    'up',
    '-n',
    '1',
    '--delta=0',
    '--peers=1',
    sink,
    '--allow-unsandboxed',
    '--machine',
    machine,
  ])
  await cluster.tx(['submit', 'hello', '--deps', 'key'])
  await cluster.good(['cluster', 'renew'])
  await until('the base', () => existsSync(join(history, '0000000000.base.gz')))
  const command = ['verify', 'history', history, '--allow-unsandboxed']
  const { fullHead } = await cluster.document(command)
  const audit = async () => (await cluster.here([...command, `--from=${fullHead}`, `--head=${fullHead}`])).stdout
  assert.match(await audit(), /^Valid:.*computes its own digest/s)
  const verdicts: string[] = []
  for (const call of ['restore', 'digest']) {
    const file = cluster.file(call, '')
    verdicts.push(await audit())
    rmSync(file)
  }
  assert.match(verdicts.join(''), /^INCONCLUSIVE.*\nINCONCLUSIVE/s)
})

test.run()
