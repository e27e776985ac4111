// time limit: 400 s
/** The commands of a local cluster refuse a reconfiguration that would stop it. */
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { ClusterStatus } from '../../../../src/lib/tools/cluster/status/collect-status.js'
import { bench, cluster } from '../reconfiguration-fixture.js'

test.after(async () => {
  await bench.musig(['cluster', 'rm'])
  bench.remove()
})

async function good(args: string[]): Promise<void> {
  const { code, stderr } = await bench.musig(args)
  assert.is(code, 0, stderr)
}

const refused = (args: string[], reason: RegExp) => bench.refused(['cluster', ...args], 3, 'NO_QUORUM', reason)

test('a healthy signer is evicted only with --force while another is frozen, cut off, down or non-voting', async () => {
  await cluster('up', '-n', '5', '--tolerance', '1/2', '--snapshot-every', '1000')
  await good(['tx', 'open', 'alice', '1'])
  await cluster('pause', '4')
  await refused(['evict', '3'], /after evicting signer-3: .*\(signer-4 is not responding\)/)
  await cluster('resume', '4')
  await cluster('partition', '4')
  await refused(['evict', '3'], /\(signer-4 is not connected to a quorum\)/)
  await cluster('heal')
  await cluster('kill', '4')
  await refused(['evict', '3'], /\(signer-4 is not responding\)/)
  await refused(['admit'], /after admitting signer-5: .*signer-4 is not responding/)
  await cluster('kill', '3')
  await refused(['renew'], /cannot commit a reconfiguration now: .*\(signer-3, signer-4 are not responding\)/)
  await cluster('restart', '3')
  rmSync(join(bench.home, 'clusters/default/signers/4/store'), { recursive: true })
  await cluster('restart', '4')
  await refused(['evict', '3'], /\(signer-4 is not voting because records are lost\)/)
  // An operator who reaches only one API gets the same result.
  const { signers } = await cluster<ClusterStatus>('status')
  const asking = ['--api', signers[0]?.url ?? '', '--token-file', join(bench.home, 'clusters/default/token')]
  const proposal = join(bench.folder, 'evict.json')
  await good(['manifest', 'propose', '--evict', 'signer-3', '--out', proposal, ...asking])
  const approvals = [0, 1, 2, 3].map((index) => join(bench.folder, `approval-${index}.json`))
  for (const [index, out] of approvals.entries()) {
    const keys = join(bench.home, `clusters/default/signers/${index}`)
    await good(['manifest', 'approve', proposal, '--keys', keys, '--key', 'key', '--out', out])
  }
  const change = ['manifest', 'change', proposal, ...approvals, '--out', join(bench.folder, 'next.json'), ...asking]
  await bench.refused(change, 3, 'NO_QUORUM', /\(signer-4 is responding but not voting\)/)
  assert.is((await cluster<ClusterStatus>('status')).epoch, 0)
  await good(['tx', 'open', 'bob', '1'])

  const forced = await bench.musig(['cluster', 'evict', '3', '--force'])
  assert.is(forced.code, 0, forced.stderr)
  assert.match(forced.stderr, /Warning: the cluster would stop after evicting signer-3/)
})

test.run()
