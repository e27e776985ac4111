/** CLIENT-20: the manifest that a client returns does not rest on the word of one signer. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Client } from '../../src/lib/client/client.js'
import { manifestToJson } from '../../src/lib/protocol/model/manifest.js'
import { renewedManifest } from '../../src/lib/protocol/model/reconfiguration.js'
import { loadCrypto } from '../../src/lib/system/crypto/load-crypto.js'
import { EpochsFixture } from '../protocol/model/epochs-fixture.js'

const { genesis } = new EpochsFixture(loadCrypto(), 3, 60)

/** Returns the epoch of a client's manifest if its signers report these epochs, or fail. */
async function epochWith(epochs: (number | undefined)[]): Promise<number> {
  const servers = epochs.map((epoch) =>
    createServer(({ url }, response) => {
      if (epoch === undefined) return response.destroy()
      const isManifest = url === '/api/manifest'
      return response.end(
        JSON.stringify(isManifest ? manifestToJson(renewedManifest(genesis, epoch)) : { reconfigurations: [] }),
      )
    }).listen(0, '127.0.0.1'),
  )
  await Promise.all(servers.map((server) => once(server, 'listening')))
  const addresses = servers.map((server) => `http://127.0.0.1:${(server.address() as AddressInfo).port}`)
  const client = new Client({ addresses, manifest: genesis })
  try {
    return (await client.manifest()).epoch
  } finally {
    client.close()
    for (const server of servers) server.close()
  }
}

test('one signer cannot move a client to a future epoch', async () => {
  assert.is(await epochWith([1_000_000, 5, 5]), 5)
  assert.is(await epochWith([1_000_000, undefined, undefined]), 0)
})

test('a signer in a later renewal confirms an epoch, and so does the only signer of a client', async () => {
  assert.is(await epochWith([5, undefined, 6]), 5)
  assert.is(await epochWith([5]), 5)
})

test('a transaction is prepared with one signer, although the epoch has been renewed', async () => {
  const asked = new Set<number>()
  const servers = [0, 1, 2].map((signer) =>
    createServer((_, response) => {
      asked.add(signer)
      response.end(JSON.stringify(manifestToJson(renewedManifest(genesis, 5))))
    }).listen(0, '127.0.0.1'),
  )
  await Promise.all(servers.map((server) => once(server, 'listening')))
  const addresses = servers.map((server) => `http://127.0.0.1:${(server.address() as AddressInfo).port}`)
  const client = new Client({ addresses, manifest: genesis })
  try {
    await client.prepare({ deps: ['a'], payload: new Uint8Array() }, { timeoutMs: 60_000 })
    assert.equal([...asked], [0])
  } finally {
    client.close()
    for (const server of servers) server.close()
  }
})

test.run()
