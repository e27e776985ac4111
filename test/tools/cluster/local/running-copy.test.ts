// runs in CI
/** A copy of a cluster's folder, whose ports the original has taken. */
import { mkdirSync } from 'node:fs'
import { cp } from 'node:fs/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { LiveCluster } from '../../../commands/live-cluster.js'
import { until } from '../../../until.js'

const [original, copy] = [new LiveCluster(), new LiveCluster()]

test.before(async () => {
  await original.good(['cluster', 'up', '-n', '1', '--machine', 'append'])
  await original.good(['cluster', 'down'])
  mkdirSync(copy.home, { mode: 0o700 })
  // On Node 24, `cpSync` loses the modes of folders, and musig refuses folders that are not private.
  await cp(original.home, copy.home, { recursive: true })
  await original.good(['cluster', 'up'])
})

test.after(async () => {
  for (const cluster of [copy, original]) await cluster.end()
})

test('commands in the copy do not use the signers of the original', async () => {
  for (const command of ['tx submit --deps a', 'query a', 'cluster renew', 'bench --seconds 1'])
    await copy.refused(command.split(' '), 3, 'UNREACHABLE', /belongs to another copy .* musig cluster up/)
})

test('a running client follows the copy’s signer to its new port', async () => {
  const [moved, other] = [copy.client(), original.client()]
  try {
    await copy.good(['cluster', 'up'])
    await copy.tx(['submit', '--deps', 'a'])
    await until('the client reaches the copy', async () => (await moved.status()).executed === 1)
    await moved.submitJson({}, { deps: ['a'] })
    assert.equal([(await moved.status()).executed, (await other.status()).executed], [2, 0])
  } finally {
    for (const client of [moved, other]) client.close()
  }
})

test.run()
