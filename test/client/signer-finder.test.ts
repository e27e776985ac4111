// runs in CI
/** A client with a manifest and one address finds the other signers, and no impostors. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { withDocument } from '../node/lying-proxy.js'
import { until } from '../until.js'
import { type ProxiedCluster, startProxiedCluster } from './proxied-cluster.js'

let cluster: ProxiedCluster

test.before(async () => {
  cluster = await startProxiedCluster('signer-finder', { machine: 'documents/5' })
  await cluster.put('a', 1)
})
test.after.each(() => cluster.reset())
test.after(() => cluster.stop())

test('listings, fresh reads, proofs and subscriptions are verified with the address of any one signer', async () => {
  const connect = () => cluster.connect({ addresses: cluster.files.addresses.slice(2) }).client
  for (const [path, fresh] of [
    ['documents', false],
    ['doc:a', true],
  ] as const) {
    const { value, verified } = await connect().read(path, { fresh })
    assert.equal([value, verified], [await cluster.writer.query(path), true])
  }
  assert.is((await connect().proveValues(cluster.files.manifest, ['doc:a'])).type, 'values')
  const received: boolean[] = []
  await connect().subscribe(({ verified }) => received.push(verified))
  await cluster.put('a', 2)
  await until('the transaction has arrived', () => received.length > 0)
  assert.equal(received, [true])
})

test('neither a proxy that relays the proofs of others nor a second address of one signer counts', async () => {
  for (const addresses of [
    cluster.proxies.map(({ url }) => url),
    cluster.files.addresses.slice(1, 2),
    ['no address'],
  ]) {
    const given = cluster.proxies[1]
    assert.ok(given)
    given.lies.respond = async (_, forward) => withDocument(await forward(), (all: object) => ({ ...all, addresses }))
    const outcome = await cluster
      .connect({ addresses: [given.url] })
      .client.read('documents')
      .then(String, String)
    assert.match(outcome, /2 signers must agree.* all signers in the option “addresses”/)
  }
})

test.run()
