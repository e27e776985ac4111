/** Subscriptions at a signer that lies: the subscriber gets each true transaction once, in order. */
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { MusigError } from '../../src/lib/base/errors.js'
import type { ReceivedTransaction } from '../../src/lib/client/subscribing/subscription.js'
import type { SubscribeFilter } from '../../src/lib/client/subscribing/subscription-filter.js'
import { formatWatermark, parseWatermark } from '../../src/lib/protocol/contract/session-token.js'
import { ExecutedWatermark, MAX_GAPS } from '../../src/lib/protocol/model/executed-batches-watermark.js'
import { putDocument } from '../node/cluster-fixture.js'
import type { Lies } from '../node/lying-proxy.js'
import { until } from '../until.js'
import { type ProxiedCluster, startProxiedCluster } from './proxied-cluster.js'

let cluster: ProxiedCluster
let names = 0

type Message = Record<string, unknown>
type Shown = Pick<ReceivedTransaction, 'txId' | 'batchId' | 'index' | 'position' | 'receipt'>

const shown = ({ txId, batchId, index, position, receipt }: Shown) => ({ txId, batchId, index, position, receipt })
const withoutProofs = (url: URL) => new URL(url.href.replace('&prove', ''))

async function subscribe(options: { after?: string | undefined; from?: number } & SubscribeFilter = {}) {
  const { client, culprits } = cluster.connect()
  const [received, missed, warnings] = [[] as ReceivedTransaction[], [] as unknown[], [] as MusigError[]]
  await client.subscribe((result) => received.push(result), {
    ...options,
    missed: (reason) => missed.push(reason),
    warning: (problem) => warnings.push(problem),
  })
  const expect = async (expected: Shown[]) => {
    await until('all transactions have arrived', () => received.length >= expected.length, 90_000, 5)
    assert.equal(received.map(shown), expected.map(shown))
    assert.equal([missed, received.filter(({ verified }) => !verified)], [[], []])
  }
  return { received, culprits, warnings, missed, expect }
}

/** Writes a batch of three transactions and then two batches of one, all on one key. */
async function writeOn(id: string): Promise<Shown[]> {
  const transactions = [1, 2, 3].map((content) => putDocument(cluster.files.manifest, id, content))
  const results = (await cluster.writer.submitAll(transactions, { to: 1 })) as Shown[]
  return [...results, await cluster.put(id, 4), await cluster.put(id, 5)]
}

/**
 * Returns the present cursor, as if its holder also had some batches of signer 1 that are not
 * executed. `next` is the sequence number of the batch that `cluster.put` will make.
 */
async function cursorWith(boundsFrom: (next: number) => number[]): Promise<{ after: string; next: number }> {
  const { received, expect } = await subscribe()
  await expect([await cluster.put(`present-${names++}`, 0)])
  cluster.reset()
  const [reached = '', history] = (received[0]?.cursor ?? '').split('~')
  const { epoch, bounds } = parseWatermark(reached)
  const [next = 0] = bounds[1] ?? []
  return {
    after: `${formatWatermark(new ExecutedWatermark(epoch, bounds.with(1, boundsFrom(next))))}~${history}`,
    next,
  }
}

/** Collects the messages of each batch, and sends what `change` makes of them. */
function perBatch(change: (batch: Message[], number: number) => Message[]): NonNullable<Lies['stream']> {
  let [batch, number] = [[] as Message[], 0]
  return (text) => {
    const message = JSON.parse(text)
    // The first cursor, and a batch of duplicates, pass unchanged.
    if (!message.txId && batch.length === 0) return [text]
    batch.push(message)
    if (!message.reached) return []
    const changed = change(batch, number++)
    batch = []
    return changed.map((one) => JSON.stringify(one))
  }
}

const inFirstBatch = (change: (batch: Message[]) => Message[]) => () =>
  perBatch((batch, number) => (number === 0 ? change(batch) : batch))

const FORGERIES: Record<string, () => NonNullable<Lies['stream']>> = {
  'a forged receipt': inFirstBatch(([first, ...rest]) => [{ ...first, receipt: { ok: true, result: 0 } }, ...rest]),
  'a forged sender': inFirstBatch(([first, ...rest]) => [{ ...first, client: 'ab'.repeat(32) }, ...rest]),
  'an omitted transaction': inFirstBatch((batch) => batch.toSpliced(1, 1)),
  'swapped transactions': inFirstBatch(([first = {}, second = {}, ...rest]) => [second, first, ...rest]),
  'an omitted batch': inFirstBatch(() => []),
  'a replayed batch': inFirstBatch((batch) => [...batch, ...batch]),
  'swapped batches': () => {
    let held: Message[] = []
    return perBatch((batch, number) => {
      if (number === 0) held = batch
      return number === 0 ? [] : number === 1 ? [...batch, ...held] : batch
    })
  },
}

/** Defines the quick tests, or the other ones. */
export function defineSubscriptionTests(isLong: boolean): void {
  test.before(async () => {
    cluster = await startProxiedCluster('verified-subscriptions', { machine: 'documents/5' })
    await cluster.put('first', 0)
  })
  test.after.each(() => cluster.reset())
  test.after(() => cluster.stop())

  defineForgeryTests(!isLong)
  if (isLong) defineOtherTests()
  else {
    defineHonestTest()
    defineContentTests()
    defineExceptionTests()
  }
}

function defineContentTests(): void {
  const changed = (fields: Message) => (text: string) => {
    const message = JSON.parse(text)
    return [JSON.stringify(message.txId ? { ...message, ...fields } : message)]
  }

  test('a filtered subscription from the start has the true payloads, whatever `json` a signer sends', async () => {
    const [one, _, two] = [await cluster.put('f1', 1), await cluster.put('g', 0), await cluster.put('f2', 2)]
    cluster.liar.lies = { stream: changed({ json: 'forged' }) }
    const { received, expect } = await subscribe({ after: 'start', keys: ['doc:f1'], prefixes: ['doc:f2'] })
    await expect([one, two])
    for (const { json, payload = '' } of received)
      assert.equal(json, JSON.parse(Buffer.from(payload, 'hex').toString()))
  })

  test('the cursor of a filter moves past skipped transactions, and not past a wanted one', async () => {
    const cursors: string[] = []
    await subscribe({ keys: ['doc:quiet'], onCursor: (cursor) => cursors.push(cursor) })
    await cluster.put('busy', 1)
    await until('a cursor has arrived', () => cursors.length > 0)
    const wanted = await cluster.put('quiet', 1)
    await (await subscribe({ after: cursors[0] })).expect([wanted])
  })

  test('a signer that leaves out the history cannot remove it from the cursor', async () => {
    for (const isFirstToo of [true, false]) {
      cluster.liar.lies = {
        stream: (text) => {
          const message = JSON.parse(text)
          return [
            isFirstToo || message.txId || message.batch ? JSON.stringify({ ...message, history: undefined }) : text,
          ]
        },
        ...(!isFirstToo && { subscribe: withoutProofs }),
      }
      const { received, expect } = await subscribe()
      await expect(await writeOn(`stripped-${names++}`))
      for (const { cursor = '' } of received) assert.match(cursor, /^[^~]+~[0-9a-f]{32}/)
    }
  })

  test('a proved batch does not make the cursor cover an old gap whose batch is withheld', async () => {
    const farGaps = Array.from({ length: 2 * MAX_GAPS }, (_, i) => 1000 + i)
    const { after, next } = await cursorWith((next) => [next, ...farGaps])
    cluster.liar.lies = { stream: inFirstBatch(() => [])() }
    const { received } = await subscribe({ after, from: 0 })
    await cluster.put('in-the-gap', 1)
    const later = await cluster.put('after-the-gap', 1)
    await until('the later transaction has arrived', () => received.length > 0)
    assert.is(received[0]?.txId, later.txId)
    assert.not.ok(parseWatermark(received[0]?.cursor ?? '').has({ epoch: 0, initiator: 1, sequence: next }))
  })

  test('a signer cannot hide a transaction from a filter by saying that it has no keys', async () => {
    cluster.liar.lies = { stream: changed({ position: {} }), subscribe: withoutProofs }
    const { expect } = await subscribe({ keys: ['doc:keyed'] })
    const hidden = await cluster.put('keyed', 1)
    await expect([hidden])
  })

  test('a signer that cuts a batch short and repeats an old cursor causes no gap and no repeat', async () => {
    let start: Message = {}
    const cut = inFirstBatch(([first]) => [{ ...first, ...start }])()
    cluster.liar.lies.stream = (text) => {
      if (!start.reached) start = JSON.parse(text)
      return cut(text)
    }
    const { received, expect } = await subscribe()
    const written = await writeOn('cut-short')
    await until('the last transaction has arrived', () => received.at(-1)?.txId === written.at(-1)?.txId)
    await expect(written)
    cluster.reset()
    await (await subscribe({ after: received[0]?.cursor })).expect(written.slice(1))
  })

  test('a signer cannot move the cursor back to one at which the witnesses wait', async () => {
    let start: Message = {}
    const rewind = perBatch((batch, number) => [[], batch, [{ ...batch[0], ...start }]][number] ?? batch)
    cluster.liar.lies.stream = (text) => {
      if (!start.reached) start = JSON.parse(text)
      return rewind(text)
    }
    const { received } = await subscribe()
    const withheld = await cluster.put('rewind-1', 1)
    await cluster.put('rewind-2', 1)
    const { txId } = await cluster.put('rewind-3', 1)
    await until('the last transaction has arrived', () => received.some((one) => one.txId === txId))
    cluster.reset()
    const last = await cluster.put('rewind-1', 2)
    await (await subscribe({ after: received[1]?.cursor })).expect([withheld, last])
  })

  test('an old cursor does not make the subscriber forget a proved batch with a reused number', async () => {
    const { after } = await cursorWith((next) => [next, next + 1, next + 2])
    const [reached, history] = after.split('~')
    cluster.liar.lies.stream = perBatch((batch, number) =>
      number === 0 ? [] : batch.map((message) => (message.batch ? { ...message, reached, history } : message)),
    )
    const { received, expect } = await subscribe({ after })
    const withheld = await cluster.put('forgotten-1', 1)
    await expect([await cluster.put('forgotten-2', 1)])
    cluster.reset()
    const last = await cluster.put('forgotten-1', 2)
    await (await subscribe({ after: received[0]?.cursor })).expect([withheld, last])
  })

  test('a witness that lags cannot move the cursor back before a batch with a reused number', async () => {
    const { after } = await cursorWith((next) => [next + 1])
    const [reached, history] = after.split('~')
    const batch = { batchId: 'f'.repeat(64), epoch: 0, initiator: 0, sequence: 0, receipts: 0 }
    cluster.liar.lies.stream = inFirstBatch((sent) => [...sent, { batch, repeated: [], reached, history }])()
    for (const proxy of cluster.proxies.slice(1, 2)) proxy.lies.stream = perBatch(() => [])
    const { received, expect } = await subscribe({ after })
    const reused = await cluster.put('lagging-1', 1)
    await expect([reused])
    await expect([reused, await cluster.put('lagging-2', 1)])
    cluster.reset()
    const last = await cluster.put('lagging-1', 2)
    await (await subscribe({ after: received[1]?.cursor })).expect([last])
  })

  test('witnesses that repeat a batch with a reused number do not make the server a culprit', async () => {
    const { after: before } = await cursorWith((next) => [next + 1])
    const first = await subscribe({ after: before })
    await first.expect([await cluster.put('repeated', 1)])
    cluster.reset()
    // With the earlier history, the witnesses repeat the batch, as they do if several explanations fit.
    for (const proxy of cluster.proxies.slice(1))
      proxy.lies.subscribe = (url) => new URL(url.href.replace(/history=\w+/, `history=${before.split('~')[1]}`))
    const { culprits, warnings } = await subscribe({ after: first.received[0]?.cursor })
    await cluster.put('repeated', 2)
    await until('the subscription leaves the server', () => culprits.length + warnings.length > 0)
    assert.equal(culprits, [])
  })

  test('a subscription leaves a signer that withholds the payloads', async () => {
    cluster.liar.lies = { stream: changed({ payload: undefined }) }
    const { received, expect } = await subscribe()
    await expect([await cluster.put('withheld', 1)])
    assert.equal(received[0]?.keys, ['doc:withheld'])
  })
}

/** Signer 0 sends the heights 2, 5 and 4 of a key, and the other signers serve no witnesses. */
function defineExceptionTests(): void {
  let after: string | undefined
  const subscribeWhile = async (statuses: number[], from?: number) => {
    if (after === undefined) {
      const { received, expect } = await subscribe()
      await expect([await cluster.put('archived', 1)])
      after = received[0]?.cursor
      for (const step of [2, 3, 4, 5]) await cluster.put('archived', step)
      cluster.reset()
    }
    const batches: Message[][] = []
    cluster.liar.lies.stream = perBatch((batch) =>
      batches.push(batch) === 4 ? [0, 3, 2].flatMap((i) => batches[i] ?? []) : [],
    )
    for (const [i, proxy] of cluster.proxies.slice(1).entries()) proxy.lies.subscribe = () => statuses[i] ?? 503
    return subscribe({ after, ...(from !== undefined && { from }) })
  }

  test('the claim of one signer to have pruned does not replace the witnesses', async () => {
    const { received, warnings } = await subscribeWhile([410, 503])
    await until('the subscription has a problem', () => warnings.length + received.length > 0)
    assert.match(warnings[0]?.message ?? '', /leaves signer 0: cannot verify transaction/)
    assert.equal(received, [])
  })

  for (const [name, statuses, from] of [
    ['an archive node', [410, 410]],
    ['a named node', [503, 503], 0],
  ] as const)
    test(`what only ${name} sends is not called verified, and its heights never decrease`, async () => {
      const { received, warnings, missed } = await subscribeWhile([...statuses], from)
      await until('a transaction has arrived', () => received.length > 0)
      if (from === undefined) assert.match(String(missed.shift()), /a single node sends them/)
      await until('the third batch is handled', () => received.length + warnings.length + missed.length > 3)
      assert.equal(
        received.map(({ position, verified, resultVerified }) => [position['doc:archived'], verified, resultVerified]),
        [
          [2, false, true],
          [5, false, true],
        ],
      )
      assert.match(warnings[0]?.message ?? '', /cannot verify that signer 0 omits no transaction/)
      for (const proxy of cluster.proxies) proxy.lies = {}
      await until('the gap is reported', () => missed.length > 0)
      assert.match(String(missed[0]), /arrived after a later one/)
      assert.match(String(missed[0]), from === undefined ? /had pruned batches/ : /without witnesses/)
    })
}

function defineHonestTest(): void {
  test('proofs alone verify batches that follow each other, and every cursor resumes anywhere', async () => {
    const { received, expect } = await subscribe()
    // The witness of the first cursor now falls silent.
    for (const proxy of cluster.proxies.slice(1)) proxy.lies = { stream: () => [] }
    const written = await writeOn('proved')
    await expect(written)
    cluster.reset()
    for (const [i, { cursor }] of received.slice(0, -1).entries()) {
      const resumed = await subscribe({ after: cursor, from: i % 3 })
      await resumed.expect(written.slice(i + 1))
      assert.is(resumed.received.at(-1)?.reached, received.at(-1)?.reached)
    }
  })
}

function defineForgeryTests(hasProofs: boolean): void {
  for (const [name, forgery] of Object.entries(FORGERIES))
    test(`${name} exposes a signer that ${hasProofs ? 'sends' : 'withholds'} proofs`, async () => {
      const id = `forged-${names++}`
      // The key has earlier writes, so the subscriber cannot know which height comes next.
      await cluster.put(id, 0)
      cluster.liar.lies = { stream: forgery(), ...(!hasProofs && { subscribe: withoutProofs }) }
      const { culprits, expect } = await subscribe()
      await expect(await writeOn(id))
      assert.match(culprits.join('\n'), /^signer 0 .* sent a false response: [^\n]*$/)
    })
}

function defineOtherTests(): void {
  test('an invented transaction is never delivered, even to a subscriber that names the signer', async () => {
    const invent = () =>
      perBatch((batch) => [{ ...batch[0], txId: 'f'.repeat(64), position: { invented: 1 } }, ...batch.slice(1)])
    cluster.liar.lies = { stream: invent() }
    const pinned = await subscribe({ from: 0 })
    await cluster.put('invented', 0)
    await until('the signer is reported', () => pinned.culprits.length > 0)
    assert.equal(pinned.received, [])
    cluster.reset()
    cluster.liar.lies = { stream: invent(), subscribe: withoutProofs }
    const { expect } = await subscribe()
    await expect([await cluster.put('invented', 1)])
  })

  test('forged cursors reach neither the subscriber nor, after the start, any other signer', async () => {
    const forge = (isFirstToo: boolean, fields: Message) => (text: string) => {
      const message = JSON.parse(text)
      const isForged = message.reached && (isFirstToo || message.txId || message.batch)
      return [JSON.stringify({ ...message, ...(isForged && fields) })]
    }
    for (const fields of [{ reached: '0-999_999_999' }, { history: 'f'.repeat(32) }])
      for (const lies of [
        { stream: forge(true, fields) },
        { stream: forge(false, fields) },
        { stream: forge(false, fields), subscribe: withoutProofs },
      ]) {
        cluster.liar.lies = lies
        const { received, expect } = await subscribe()
        const id = `cursor-${names++}`
        const first = await cluster.put(id, 1)
        await expect([first])
        for (const proxy of cluster.proxies) proxy.requests.length = 0
        cluster.liar.reset()
        const second = await cluster.put(id, 2)
        await expect([first, second])
        await (await subscribe({ after: received[0]?.cursor, from: 1 })).expect([second])
        assert.not.match(
          [...cluster.proxies.flatMap(({ requests }) => requests), received[0]?.cursor].join(),
          /-999_|f{16}/,
        )
        cluster.reset()
      }
  })

  test('a subscription leaves a signer that withholds a batch whose number the cursor covers', async () => {
    const { after } = await cursorWith((next) => [next + 1])
    cluster.liar.lies = { stream: inFirstBatch(() => [])() }
    const { expect } = await subscribe({ after })
    await expect([await cluster.put('covered', 1)])
  })

  test('a first cursor that covers a gap is refused, unless every node offers one', async () => {
    const [root, gap] = [1, 1000]
    // Signer 1 seems to have skipped a number, and the first cursor of a liar covers it.
    const withGap = (text = '', isCovered = false) => {
      const { epoch, bounds } = parseWatermark(text)
      const [next = 0] = bounds[root] ?? []
      const numbers = [next, isCovered ? gap : gap + 1, gap + 2]
      return formatWatermark(new ExecutedWatermark(epoch, bounds.with(root, numbers)))
    }
    const withoutGap = (text: string) => text.replace(/\.100[01]\.1002/, '')
    for (const liars of [1, 3]) {
      for (const [index, proxy] of cluster.proxies.entries()) {
        const asked: string[] = []
        proxy.lies = {
          respond: async (_, forward) => {
            // On a slow link, the client's patience ends while a request is in flight.
            await sleep(300)
            const { headers, ...response } = await forward()
            return { ...response, headers: { ...headers, 'musig-reached': withGap(String(headers['musig-reached'])) } }
          },
          subscribe: (url) => {
            asked.push(url.searchParams.get('after') ?? '')
            return new URL(withoutGap(url.href))
          },
          stream: (text) => {
            const message = JSON.parse(text)
            if (message.txId || message.batch) return [text]
            return [JSON.stringify({ ...message, reached: asked.at(-1) || withGap(message.reached, index < liars) })]
          },
        }
      }
      const { received, expect } = await subscribe()
      await expect([await cluster.put(`gap-${names++}`, 1)])
      assert.is(
        parseWatermark(received[0]?.cursor ?? '').has({ epoch: 0, initiator: root, sequence: gap }),
        liars === 3,
      )
      cluster.reset()
    }
  })

  test('a false 410 does not cost the cursor', async () => {
    const { received, expect } = await subscribe()
    await expect([await cluster.put('gone', 1)])
    cluster.reset()
    cluster.liar.lies = { subscribe: () => 410 }
    const later = await cluster.put('gone', 2)
    await (await subscribe({ after: received[0]?.cursor })).expect([later])
  })

  test('old signers confirm each other, and one signer alone gives an error with the way out', async () => {
    for (const proxy of cluster.proxies) proxy.lies = { subscribe: withoutProofs }
    const { received, expect } = await subscribe()
    await expect(await writeOn('old'))
    assert.match(received.at(-1)?.reached ?? '', /^0-[\d_]+~[0-9a-f]{32}$/)
    cluster.reset()
    for (const proxy of cluster.proxies.slice(1)) proxy.lies = { subscribe: () => 503 }
    const failure = await subscribe().catch(({ message }: MusigError) => message)
    assert.match(
      String(failure),
      /^no node serves a verified subscription: signer 0: .*2 signers must agree.*--no-verify/,
    )
    const pinned = await subscribe({ from: 0 })
    await cluster.put('old', 6)
    await until('the transaction has arrived', () => pinned.received.length > 0)
    assert.equal([pinned.received[0]?.verified, pinned.received[0]?.resultVerified], [false, true])
  })
}
