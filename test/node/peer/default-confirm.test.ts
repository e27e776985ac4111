// runs in CI
/** How many signers a peer asks by default, and a peer whose store was written with another number. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { loadPeer, type PeerConfig } from '../../../src/lib/node/peer/peer-config.js'
import { following } from '../../../src/lib/node/replica/following.js'
import { loadCrypto } from '../../../src/lib/system/crypto/load-crypto.js'
import { scenario } from '../../simulation/replicas/scenario.js'
import { clusterFiles } from '../cluster-fixture.js'

const THIRD = { tolerance: { a: 1, b: 3 } }

test('a peer asks f + 1 of the signers in its addresses file, as far as the first quorum allows', async () => {
  const files = await clusterFiles(4, 'confirm', undefined, 0, THIRD)
  const addresses = join(files.folder, 'addresses.json')
  const first: { url: string }[] = JSON.parse(readFileSync(addresses, 'utf8'))
  const confirmWith = async (added: readonly string[], settings: Partial<PeerConfig> = {}) => {
    const entries = added.map((url, i) => ({ index: 4 + i, url, publicKey: `0${i}`.repeat(48) }))
    writeFileSync(addresses, JSON.stringify([...first, ...entries]))
    const paths = { manifest: join(files.folder, 'manifest.json'), addresses, store: join(files.folder, 'peer') }
    const defaults = { machineFile: null, follow: null, fromSnapshot: false, name: null, sinks: [] }
    return (await loadPeer({ ...paths, ...defaults, api: 'http://127.0.0.1:7100', ...settings }, loadCrypto())).confirm
  }
  const hosts = (count: number) => Array.from({ length: count }, (_, i) => `wss://added-${i}.example:7000`)
  try {
    assert.is(await confirmWith([]), 2)
    assert.is(await confirmWith(hosts(3)), 3)
    assert.is(await confirmWith(hosts(6)), 3)
    assert.is(await confirmWith(first.slice(1).map(({ url }) => url)), 2, 'replacements at the same addresses')
    assert.is(await confirmWith([], { confirm: 0 }), 0)
    assert.match(
      await confirmWith([], { follow: [0] }).then(String, String),
      '--confirm 2, the default, needs 2 signers',
    )
  } finally {
    files.remove()
  }
})

for (const end of ['stop', 'kill'] as const)
  test(`a peer that has run without confirmations goes on with them after a ${end}`, () =>
    scenario({ n: 4, tolerance: '1/3', retentionSeconds: 4 }, async (s) => {
      const { identity } = s.cluster.addPeer()
      s.kill('peer 0')
      for (const confirm of [0, 2, 2]) {
        identity.roleOf = () =>
          following({ publicKey: identity.publicKey, confirm, fromSnapshot: false, firstSource: 0 })
        await s.start('peer 0')
        for (let i = 0; i < 8; i++) await s.commit(0).then(() => s.advance(1500))
        await s.expectCaughtUp('peer 0')
        await s[end]('peer 0')
      }
      await s.start('peer 0')
    }))

test.run()
