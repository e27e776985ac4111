/** Verified reads of users' keyed state machines, whose own code may give a path its meaning. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { sha256OfText } from '../../src/lib/base/hash.js'
import { keyedName } from '../../src/lib/protocol/machines/state-machine-versions.js'
import { withDocument } from '../node/lying-proxy.js'
import { until } from '../until.js'
import { startProxiedCluster } from './proxied-cluster.js'

test('a signer cannot choose what a path of a user’s state machine means', async () => {
  const apply = 'export function apply({ deps }, state) { state.set(deps[0], "stored"); return { ok: true } }'
  for (const [code, expected, verifiedBy] of [
    [apply, 'stored', 'proof'],
    [`${apply}; export const query = (_, values) => ({ shaped: values.size })`, { shaped: 1 }, 'matching-replies'],
  ] as const) {
    const machine = keyedName(`sha256:${sha256OfText(code)}`)
    const own = await startProxiedCluster(verifiedBy, { machine }, ({ folder, configs }) => {
      writeFileSync(join(folder, 'machine.mjs'), code)
      for (const config of configs) config.machineFile = join(folder, 'machine.mjs')
    })
    try {
      await own.put('k', 0)
      const { client } = own.connect()
      own.liar.lies.respond = async (_, forward) =>
        withDocument(await forward(), (found: object) => ({ ...found, queries: 'default', ageMs: 0 }))
      for (const from of [0, undefined, 0]) assert.equal(await client.query('doc:k', { from }), expected)
      await until(
        `it is verified by ${verifiedBy}`,
        async () => (await client.read('doc:k', { fresh: false })).verifiedBy === verifiedBy,
      )
    } finally {
      await own.stop()
    }
  }
})

test.run()
