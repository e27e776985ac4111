// runs in CI
// time limit: 180 s
/** Without retention, a lost store starts an epoch whose manifest no command has saved. */
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { ClusterFolder } from '../../../src/lib/tools/cluster/cluster-folder.js'
import { jsonOf } from '../../commands/musig.js'
import { until } from '../../until.js'
import { bench, clientOf, cluster } from './reconfiguration-fixture.js'

const NAME = 'after-loss'
const AT = ['--cluster', NAME]

test.after(async () => {
  await bench.musig(['cluster', 'rm', ...AT])
  bench.remove()
})

test('a certificate of that epoch verifies with the cluster’s folder', async () => {
  await cluster('up', '-n', '5', '--tolerance', '1/2', ...AT)
  assert.is((await bench.musig(['tx', 'submit', '--deps', 'acct:a', ...AT])).code, 0)
  const folder = new ClusterFolder(bench.home, NAME)
  await cluster('kill', '2', ...AT)
  rmSync(join(folder.path, 'signers', '2', 'store'), { recursive: true })
  await cluster('restart', '2', '--accept-lost-history', ...AT)
  const client = clientOf(NAME)
  try {
    const statuses = () => Promise.all([0, 1, 2, 3, 4].map((from) => client.briefStatus({ from })))
    await until('the next epoch', async () => (await statuses()).every(({ epoch }) => epoch === 1), 120_000)
    assert.is((await bench.musig(['tx', 'submit', '--deps', 'acct:a', ...AT])).code, 0)
    const { code, stdout, stderr } = await bench.musig(['verify', 'sig', ...AT])
    assert.is(code, 0, stdout + stderr)
    assert.equal(folder.manifest(folder.read(), 1).manifestId, (await client.manifest()).manifestId)
    assert.is(folder.manifest(folder.read(), 2 ** 31).epoch, 0)
    assert.match(stdout.replace(/\s+/g, ' '), 'the signers are assumed to be unchanged')
    const { txId } = jsonOf(await bench.musig(['verify', 'sig', '--json', ...AT]))
    const file = (await client.certificate(String(txId))) as { certificate: object }
    const far = JSON.stringify({ ...file, certificate: { ...file.certificate, epoch: 257 } })
    for (const command of ['cert', 'sig'])
      await bench.refused(
        ['verify', command, '-', ...AT],
        2,
        'NOT_FOUND',
        /no manifest of epoch 257; .*--manifest/,
        far,
      )
  } finally {
    client.close()
  }
})

test.run()
