// time limit: 300 s
/**
 * The temporary cluster of a benchmark: the results are kept even if the cluster cannot be removed.
 */
import { existsSync, rmSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { takeLock } from '../../../src/lib/system/lock-file.js'
import { withTemporaryCluster } from '../../../src/lib/tools/bench/temporary-cluster.js'
import { ClusterFolder } from '../../../src/lib/tools/cluster/cluster-folder.js'
import { stopCluster } from '../../../src/lib/tools/cluster/local/stop-cluster.js'

const show = async (steps: readonly { run(say: (detail: string) => void): Promise<void> }[]) => {
  for (const step of steps) await step.run(() => {})
}

test('a cluster that cannot be removed causes a warning, and the figures are still returned', async () => {
  const warnings: string[] = []
  let [home, release]: [string, () => Promise<void>] = ['', async () => {}]
  const { signal } = new AbortController()
  try {
    const result = await withTemporaryCluster(
      { n: 1 },
      { signal, show, warn: (line) => warnings.push(line) },
      async (at, cluster) => {
        home = at
        release = await takeLock(new ClusterFolder(at, cluster).lockFile, () => 'held by the test')
        return 'figures'
      },
    )
    assert.is(result, 'figures')
    assert.is(warnings.length, 1)
    assert.match(warnings[0] ?? '', /^the temporary cluster in .* could not be removed: .* is being changed by process/)
    assert.ok(existsSync(home))
  } finally {
    await release()
    await stopCluster(home, 'bench', { purge: true })
    rmSync(home, { recursive: true })
  }
})

test.run()
