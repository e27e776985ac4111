/** READ-29 to READ-31: one signer cannot hide a gap, hold a subscriber, or replay the past. */
// runs in CI
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { resolveOptions } from '../../src/lib/client/client-options.js'
import { NodeConnections } from '../../src/lib/client/connections/node-connections.js'
import { type ReceivedTransaction, Subscription } from '../../src/lib/client/subscribing/subscription.js'
import { ResultVerifier } from '../../src/lib/client/verifying/result-verifier.js'
import { readCursor } from '../../src/lib/protocol/contract/cursor.js'
import { until } from '../until.js'
import { type ProxiedCluster, startProxiedCluster } from './proxied-cluster.js'

let cluster: ProxiedCluster
/** The cursor after the first of three versions of the document `watched`. */
let after = ''
let stop = () => {}

test.before(async () => {
  cluster = await startProxiedCluster('gaps', { machine: 'documents/5' })
  await cluster.connect().client.subscribe(({ cursor = '' }) => {
    after ||= cursor
  })
  for (const version of [1, 2, 3]) await cluster.put('watched', version)
  await until('the subscriber has a cursor', () => after !== '')
  cluster.reset()
})
test.after.each(() => {
  stop()
  cluster.reset()
})
test.after(() => cluster.stop())

const isSaved = (url: URL) => url.searchParams.get('after') === readCursor(after).reached

function withCursor(url: URL, reached: string): URL {
  url.searchParams.set('after', reached)
  url.searchParams.delete('history')
  return url
}

function pruneAtOthers(isPruned = isSaved): void {
  for (const { lies } of cluster.proxies.slice(1)) lies.subscribe = (url) => (isPruned(url) ? 410 : url)
}

/** Subscribes from the saved cursor. The liar gets little time by default, and rounds never give up. */
async function subscribeImpatiently(archivePeriodMs = 1) {
  const { manifest } = cluster.files
  const addresses = cluster.proxies.map(({ url }) => url)
  const nodes = new NodeConnections(resolveOptions({ addresses, manifest, onCulprit() {} }).nodes)
  const [received, gaps] = [[] as ReceivedTransaction[], [] as string[]]
  const subscription = new Subscription(
    nodes.order(),
    (result) => received.push(result),
    { after, missed: ({ message }) => gaps.push(message), warning() {} },
    { stallCheckMs: 300, archivePeriodMs, prunedPatienceMs: 600_000 },
    { nodes, verifier: new ResultVerifier(nodes, () => manifest), isPinned: false },
  )
  stop = () => {
    subscription.close()
    nodes.close()
  }
  await subscription.opened
  return { received, gaps, hasRestarted: () => /restarted at the present/.test(gaps.join()) }
}

test('an archive node delivers everything, and a gap is reported unless the caller has named it', async () => {
  pruneAtOthers()
  for (const from of [undefined, 0]) {
    const events: unknown[] = []
    const options = { after, from, missed: () => events.push('missed'), warning() {} }
    await cluster.connect().client.subscribe(({ position }) => events.push(position['doc:watched']), options)
    await until('both versions have arrived', () => events.includes(3))
    assert.equal([...new Set(events)], from === undefined ? ['missed', 2, 3] : [2, 3])
  }
})

/** The liar alone has the saved cursor, and replaces the history in every later one. */
function replaceHistories(history: string | undefined): void {
  pruneAtOthers()
  // With proofs, the client would build the cursors by itself.
  cluster.liar.lies.subscribe = (url) => new URL(url.href.replace('&prove', ''))
  cluster.liar.lies.stream = (text) => {
    const message = JSON.parse(text)
    const isLater = message.reached && message.reached !== readCursor(after).reached
    return [isLater ? JSON.stringify({ ...message, history }) : text]
  }
}

test('a server cannot take the history out of a cursor that the witnesses have pruned', async () => {
  replaceHistories(undefined)
  const cursors: string[] = []
  await cluster
    .connect()
    .client.subscribe(({ cursor = '' }) => cursors.push(cursor), { after, missed() {}, warning() {} })
  await until('both versions have arrived', () => cursors.length >= 2)
  for (const cursor of cursors) assert.ok(readCursor(cursor).history, cursor)
})

test('if the signers reject a cursor that had no witnesses, the gap names pruning as the cause', async () => {
  replaceHistories('f'.repeat(32))
  // On a slow machine, the end of the liar's time would restart the subscription first, with another reason.
  const { received, gaps, hasRestarted } = await subscribeImpatiently(600_000)
  await until('the false cursor is adopted', () => received.some(({ cursor }) => cursor?.includes('f'.repeat(32))))
  cluster.liar.lies.subscribe = () => 410
  cluster.liar.lies.stream = () => ['a message that ends the connection']
  await cluster.put('noise', 0)
  await until('the subscription has restarted', hasRestarted)
  assert.match(gaps.join(), 'the cursor may be false')
})

test('a skipped part is reported although the filter hides it, and again when the others take over', async () => {
  await cluster.put('noise', 1)
  pruneAtOthers()
  cluster.liar.lies.subscribe = (url) => (isSaved(url) ? withCursor(url, '') : url)
  const gaps: string[] = []
  const options = { after, keys: ['doc:watched'], missed: ({ message }: Error) => gaps.push(message), warning() {} }
  await cluster.connect().client.subscribe(() => {}, options)
  await cluster.put('noise', 2)
  await until('both reports have come', () => gaps.length > 1)
  assert.match(gaps.join(), /a single node sends them.*can serve its cursor again/)
})

for (const [what, id] of [
  ['that need witnesses', 'noise'],
  ['on new keys, which need no witnesses', 'new'],
] as const)
  test(`a server cannot hold a subscriber at a pruned cursor with transactions ${what}`, async () => {
    let isRestarting = false
    for (const [signer, { lies }] of cluster.proxies.entries())
      lies.subscribe = (url) => {
        isRestarting ||= url.searchParams.get('after') === ''
        return isRestarting ? url : signer === 0 ? withCursor(url, '') : 410
      }
    const { received, hasRestarted } = await subscribeImpatiently()
    await cluster.put(id, 3)
    await until('the subscription has restarted', hasRestarted)
    const { txId } = await cluster.put('watched', id)
    await until('a new write has arrived', () => received.some((one) => one.txId === txId && one.verified))
  })

test('a restart does not begin at an old cursor', async () => {
  pruneAtOthers()
  cluster.liar.lies.subscribe = (url) =>
    isSaved(url) ? 410 : url.searchParams.get('after') ? url : withCursor(url, '0-')
  const received: string[] = []
  await cluster.connect().client.subscribe(({ txId }) => received.push(txId), { after, missed() {} })
  const { txId } = await cluster.put('watched', 'latest')
  await until('the new write has arrived', () => received.includes(txId))
  assert.equal(received, [txId])
})

test.run()
