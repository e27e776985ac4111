// runs in CI
/**
 * How a signer serves snapshots to peers at bounded cost: it keeps few snapshots for a short time,
 * shares one statement among many peers, pauses, and sends chunks.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { utf8 } from '../../../src/lib/base/bytes.js'
import { Executor } from '../../../src/lib/node/execution/executor.js'
import { summarizeBatch } from '../../../src/lib/node/replica/checkpoints/checkpoint.js'
import { SnapshotServer } from '../../../src/lib/node/replica/snapshots/snapshot-server.js'
import { decodeEntry, encodeEntry } from '../../../src/lib/protocol/core/journal/execution-history-entries.js'
import { declareWholeState, type Table } from '../../../src/lib/protocol/machines/table.js'
import type { Message, MessageOf } from '../../../src/lib/protocol/model/message.js'
import { LIMITS } from '../../../src/lib/protocol/model/protocol-limits.js'
import { stateDigest } from '../../../src/lib/protocol/model/signed-statement-digests.js'
import { BlockCache } from '../../../src/lib/protocol/state-sync/blocks.js'
import { Download } from '../../../src/lib/protocol/state-sync/download.js'
import { SNAPSHOT_REFUSAL } from '../../../src/lib/protocol/state-sync/snapshot-refusal.js'
import { MixingMachine } from '../../../src/lib/simulator/order-sensitive-state-machine.js'
import { FAKE, SmallCluster } from '../../protocol/core/small-cluster.js'
import { LaggingRuntime } from '../execution/lagging-runtime.js'
import { loaded } from '../execution/loaded-machine.js'
import { ListedOutlines, newFile } from '../storage/listed-summaries.js'

const MINUTE_MS = 60_000
const [ALICE, BOB, CAROL] = [5, 6, 7]

/** A state machine that counts its calls and pads its state with a configurable number of bytes. */
class CountingMachine extends MixingMachine {
  snapshots = 0
  digests = 0
  padding = 0

  override snapshot(): Uint8Array {
    this.snapshots++
    return Uint8Array.from([...super.snapshot(), ...utf8(' '.repeat(this.padding))])
  }

  override digest(): Uint8Array {
    this.digests++
    return super.digest()
  }
}

/** Signer 0 of a small cluster and its peers, on a clock that the test controls. */
class Serving {
  readonly cluster = new SmallCluster({ n: 5 })
  readonly machine = loaded(new CountingMachine())
  readonly lagging = new LaggingRuntime(this.machine, () => new MixingMachine())
  readonly executor: Executor
  readonly outlines = new ListedOutlines()
  readonly sent: { peer: number; message: Message }[] = []
  readonly warnings: string[] = []
  readonly signer = { journal: this.journal, hasLostRecords: false, isVerifyingLog: false }
  readonly snapshots: SnapshotServer
  now = 0
  isLeftBehind = false
  #alarms: { at: number; work: () => void }[] = []

  constructor(lags = false) {
    this.executor = new Executor(lags ? this.lagging : this.machine)
    this.executor.queue.onCommit((executed, outcomes) =>
      this.outlines.all.push(encodeEntry(summarizeBatch(executed, outcomes))),
    )
    const { keys } = this.cluster
    this.snapshots = new SnapshotServer({
      signer: this.signer,
      isLeftBehind: () => this.isLeftBehind,
      executor: this.executor,
      ed25519: FAKE.ed25519,
      linkSecretKey: keys[0]?.link ?? new Uint8Array(),
      send: (peer, message) => this.sent.push({ peer, message }),
      warn: (what) => this.warnings.push(what),
      clock: {
        setTimer: (ms, work) => {
          const alarm = { at: this.now + ms, work }
          this.#alarms.push(alarm)
          return () => {
            this.#alarms = this.#alarms.filter((other) => other !== alarm)
          }
        },
        now: () => this.now,
      },
      newFile,
      follow: () => this.outlines.follow(),
    })
  }

  get journal() {
    const { journal } = this.cluster.signers[0] ?? {}
    if (!journal) throw new Error('it is down')
    return journal
  }

  execute(batches: number, keys = ['a']): void {
    for (let i = 0; i < batches; i++) assert.ok(this.cluster.settle(this.cluster.propose(i % 5, keys).id))
    for (const executed of (this.cluster.executed[0] ?? []).slice(this.executor.queue.orderedBatches))
      this.executor.queue.add(executed)
  }

  pass(ms: number): void {
    const end = this.now + ms
    for (;;) {
      const next = this.#alarms.sort((a, b) => a.at - b.at)[0]
      if (!next || next.at > end) break
      this.#alarms.shift()
      this.now = Math.max(this.now, next.at)
      next.work()
    }
    this.now = Math.max(this.now, end)
  }

  take<T extends Message['type']>(type: T): { peer: number; message: MessageOf<T> }[] {
    return this.sent
      .splice(0)
      .flatMap(({ peer, message }) => (message.type === type ? [{ peer, message: message as MessageOf<T> }] : []))
  }

  /** Requests a snapshot and returns the offer. */
  offer(peer = ALICE): MessageOf<'snapshot'> {
    this.snapshots.onRequest(peer, { type: 'lasting-snapshot-request' })
    this.pass(1000)
    const [offer] = this.take('snapshot')
    assert.ok(offer)
    return offer.message
  }

  /**
   * Fetches all chunks of a snapshot as a peer does. Returns undefined if the snapshot is not kept.
   */
  fetch(offer: MessageOf<'snapshot'>): Download | undefined {
    const body = new Download(this.cluster.manifest, offer, new BlockCache(), newFile)
    while (!body.parser.isComplete) {
      this.snapshots.onRequest(ALICE, body.request)
      const [part] = this.take('part')
      assert.ok(part)
      if (part.message.bytes.length === 0) return undefined
      body.receive(part.message)
    }
    return body
  }
}

test('a statement covers what the state machine has applied, even if the core is ahead, and comes with the log', () => {
  const serving = new Serving()
  serving.execute(6)
  assert.ok(serving.cluster.settle(serving.cluster.propose(0, ['a']).id))
  serving.snapshots.onRequest(ALICE, { type: 'lasting-state-request', from: 2 })
  serving.pass(0)
  const [answer] = serving.take('state')
  assert.ok(answer)
  const { executed, machineDigest, orderDigest, from, ids, signature } = answer.message
  assert.equal([executed, from, ids], [6, 2, serving.journal.logs.executed.slice(2, 6)])
  assert.is(machineDigest, serving.executor.machineDigest)
  assert.is(
    orderDigest,
    serving.journal.logs.orderDigestAt((key) => serving.executor.heightOf(key)),
  )
  assert.is.not(orderDigest, serving.journal.logs.orderDigest)
  const { linkKey } = serving.cluster.manifest.signers[0] ?? {}
  assert.ok(linkKey && FAKE.ed25519.verify(linkKey, stateDigest(serving.cluster.manifest, answer.message), signature))
})

test('one statement serves all waiting peers, and the next one comes after a pause', () => {
  const serving = new Serving()
  serving.execute(3)
  const { digests } = serving.machine
  for (const peer of [ALICE, BOB, CAROL, ALICE])
    serving.snapshots.onRequest(peer, { type: 'lasting-state-request', from: 0 })
  serving.pass(0)
  assert.equal(
    serving.take('state').map(({ peer }) => peer),
    [ALICE, BOB, CAROL],
  )
  assert.is(serving.machine.digests, digests + 1)
  // Nothing was executed since, so no work is needed.
  serving.snapshots.onRequest(BOB, { type: 'lasting-state-request', from: 0 })
  serving.pass(0)
  assert.is(serving.take('state').length, 1)
  assert.is(serving.machine.digests, digests + 1)
})

test('slow work is followed by a pause nine times as long', () => {
  const serving = new Serving()
  serving.execute(3)
  const { machine } = serving
  const digest = machine.digest.bind(machine)
  machine.digest = () => {
    serving.now += 100
    return digest()
  }
  serving.snapshots.onRequest(ALICE, { type: 'lasting-state-request', from: 0 })
  serving.pass(100)
  assert.is(serving.take('state').length, 1)
  serving.execute(1)
  serving.snapshots.onRequest(ALICE, { type: 'lasting-state-request', from: 0 })
  serving.pass(890)
  assert.is(serving.take('state').length, 0)
  serving.pass(20)
  assert.is(serving.take('state').length, 1)
})

test('the execution history is processed in slices of ten milliseconds, with equally long pauses', () => {
  const serving = new Serving()
  serving.execute(10)
  const next = serving.outlines.follow()
  let outlines = 0
  serving.outlines.follow = () => () => {
    const outline = next()
    if (outline) outlines++
    // The last one ends just within its slice.
    if (outline) serving.now += outlines < 10 ? 5 : 4
    return outline
  }
  serving.snapshots.onRequest(ALICE, { type: 'lasting-state-request', from: 0 })
  serving.pass(0)
  for (let slice = 1; slice < 5; slice++) {
    assert.equal([outlines, serving.sent.length], [2 * slice, 0])
    serving.pass(9)
    assert.is(outlines, 2 * slice)
    serving.pass(1)
  }
  assert.equal([outlines, serving.take('state').length], [10, 1])
})

test('a slow order digest is computed in slices, and the response describes the state at its start', () => {
  const serving = new Serving()
  serving.execute(3)
  const { logs } = serving.journal
  const expected = [3, logs.orderDigest, serving.executor.machineDigest]
  const state = serving.machine.snapshot()
  const segment = logs.segmentAt(3)
  const orderDigestAfter = segment.orderDigestAfter.bind(segment)
  segment.orderDigestAfter = function* (count) {
    for (let step = 0; step < 10; step++, yield) serving.now += 5
    return yield* orderDigestAfter(count)
  }
  serving.snapshots.onRequest(ALICE, { type: 'lasting-snapshot-request' })
  serving.pass(0)
  assert.equal([serving.sent.length, serving.snapshots.pruningLimit], [0, 3])
  serving.execute(2, ['a', 'b'])
  serving.snapshots.onRequest(BOB, { type: 'lasting-state-request', from: 0 })
  serving.pass(400)
  assert.is(serving.sent.length, 1, 'a later request waits for the pause')
  const { message: offer } = serving.take('snapshot')[0] ?? {}
  assert.ok(offer)
  assert.equal([offer.executed, offer.orderDigest, offer.machineDigest], expected)
  assert.equal(serving.fetch(offer)?.readState(), state)
  serving.pass(400)
  assert.is(serving.take('state')[0]?.message.executed, 5)
})

for (const [when, delayMs] of [
  ['while', 0],
  ['after', 1000],
] as const)
  test(`a request for a statement is answered if it arrives ${when} a snapshot is written`, () => {
    const serving = new Serving()
    serving.execute(3)
    function* captureSnapshot() {
      serving.now += 10
      yield
      return serving.machine.snapshot()
    }
    declareWholeState(serving.machine, { captureSnapshot } as unknown as Table<object>)
    serving.snapshots.onRequest(BOB, { type: 'lasting-snapshot-request' })
    for (const waitMs of [delayMs, 1000]) {
      serving.snapshots.onRequest(ALICE, { type: 'lasting-state-request', from: 0 })
      serving.pass(waitMs)
      assert.is(serving.take('state').length, 1)
    }
  })

test('the chunks of a snapshot match the offer, also if a chunk ends inside an entry or spans both sections', () => {
  const serving = new Serving()
  serving.machine.padding = 2.5 * LIMITS.partBytes
  serving.execute(40, ['a', 'b'])
  const offer = serving.offer()
  const body = serving.fetch(offer)
  assert.ok(body)
  assert.ok(offer.pastBytes > 0 && offer.pastBytes < LIMITS.partBytes)
  const state = body.readState()
  assert.is(state.length, offer.machineBytes)
  assert.equal(state, serving.machine.snapshot())
  assert.equal(
    [...body.history].map(decodeEntry).map((entry) => (entry.type === 'batch' ? entry.id : '')),
    serving.journal.logs.executed,
  )
  assert.is(body.history.digest.digest(), offer.pastDigest)
  const [entry] = [...body.history].map(decodeEntry)
  assert.ok(entry?.type === 'batch')
  assert.equal([entry.isFast, entry.keys, entry.transactions.receipts], [null, ['a', 'b'], '{"ok":true,"result":2}'])
})

test('at most two snapshots are kept, the newest is offered while it is fresh, and later execution does not change it', () => {
  const serving = new Serving()
  serving.execute(3)
  const first = serving.offer()
  serving.execute(1)
  assert.is(serving.offer(BOB).executed, 3)
  serving.pass(MINUTE_MS)
  const second = serving.offer(BOB)
  assert.is(second.executed, 4)
  serving.execute(1)
  serving.pass(MINUTE_MS)
  assert.is(serving.offer(CAROL).executed, 4)
  assert.is(serving.machine.snapshots, 2)
  assert.is([...(serving.fetch(first)?.history ?? [])].length, 3)
  assert.is([...(serving.fetch(second)?.history ?? [])].length, 4)
})

test('an unused snapshot expires after five minutes and a used one after fifteen; until then later batches are retained', () => {
  const serving = new Serving()
  serving.execute(3)
  assert.is(serving.snapshots.pruningLimit, Number.POSITIVE_INFINITY)
  const idle = serving.offer()
  assert.is(serving.snapshots.pruningLimit, 3)
  serving.pass(7 * MINUTE_MS)
  assert.is(serving.fetch(idle), undefined)
  assert.is(serving.snapshots.pruningLimit, Number.POSITIVE_INFINITY)
  serving.execute(1)
  const used = serving.offer()
  for (let i = 0; i < 12; i++) {
    serving.pass(MINUTE_MS)
    assert.ok(serving.fetch(used), `minute ${i}`)
  }
  serving.pass(4 * MINUTE_MS)
  assert.is(serving.fetch(used), undefined)
})

test('requests for parts of an unknown snapshot do not prevent pruning', () => {
  const serving = new Serving()
  serving.execute(3)
  serving.offer()
  for (let i = 0; i < 7; i++) {
    serving.snapshots.onRequest(ALICE, { type: 'part-request', snapshot: 'ab'.repeat(32), at: 0 })
    serving.pass(MINUTE_MS)
  }
  assert.is(serving.snapshots.pruningLimit, Number.POSITIVE_INFINITY)
})

test('a request that arrives while the signer stops creates no snapshot', () => {
  const serving = new Serving()
  serving.execute(3)
  serving.snapshots.stop()
  serving.snapshots.onRequest(ALICE, { type: 'lasting-snapshot-request' })
  serving.pass(1000)
  assert.equal([serving.machine.snapshots, serving.sent.length], [0, 0])
})

test('a snapshot outlasts its epoch only while it is in use', () => {
  const serving = new Serving()
  serving.execute(3)
  const offer = serving.offer()
  Object.defineProperty(serving.journal, 'manifest', { value: { ...serving.journal.manifest, epoch: 1 } })
  for (let i = 0; i < 10; i++) {
    serving.pass(5000)
    assert.ok(serving.fetch(offer))
  }
  assert.is(serving.snapshots.pruningLimit, 3)
  serving.pass(12_000)
  assert.equal([serving.fetch(offer), serving.snapshots.pruningLimit], [undefined, Number.POSITIVE_INFINITY])
})

test('a request for a nonexistent chunk gets no response, and a chunk of a discarded snapshot is empty', () => {
  const serving = new Serving()
  serving.execute(2)
  const offer = serving.offer()
  const snapshot = Buffer.from(stateDigest(serving.cluster.manifest, offer)).toString('hex')
  serving.snapshots.onRequest(ALICE, { type: 'part-request', snapshot, at: offer.pastBytes + offer.machineBytes })
  serving.snapshots.onRequest(ALICE, { type: 'part-request', snapshot, at: 2 ** 50 })
  assert.is(serving.sent.length, 0)
  serving.snapshots.onRequest(ALICE, { type: 'part-request', snapshot: 'ab'.repeat(32), at: 0 })
  assert.is(serving.take('part')[0]?.message.bytes.length, 0)
})

test('a signer that may have to roll back its log refuses snapshots, and makes no statement, until the log is verified', () => {
  for (const silent of ['hasLostRecords', 'isVerifyingLog'] as const) {
    const serving = new Serving()
    serving.execute(2)
    serving.signer[silent] = true
    serving.snapshots.onRequest(ALICE, { type: 'lasting-state-request', from: 0 })
    serving.snapshots.onRequest(ALICE, { type: 'lasting-snapshot-request' })
    serving.pass(MINUTE_MS)
    assert.equal(serving.sent, [{ peer: ALICE, message: SNAPSHOT_REFUSAL }])
    serving.signer[silent] = false
    serving.snapshots.onRequest(ALICE, { type: 'lasting-snapshot-request' })
    serving.pass(MINUTE_MS)
    assert.is(serving.take('snapshot').length, 1)
  }
})

test('a signer that needs a snapshot itself refuses at once', () => {
  const serving = new Serving()
  serving.execute(2)
  serving.isLeftBehind = true
  serving.snapshots.onRequest(ALICE, { type: 'lasting-snapshot-request' })
  assert.equal(serving.sent, [{ peer: ALICE, message: SNAPSHOT_REFUSAL }])
})

test('a state machine that fails to produce a snapshot does not stop its signer', () => {
  const serving = new Serving()
  serving.execute(2)
  serving.machine.snapshot = () => {
    throw new Error('no room')
  }
  serving.snapshots.onRequest(ALICE, { type: 'lasting-snapshot-request' })
  serving.pass(2 * MINUTE_MS)
  assert.equal(
    [serving.sent, serving.warnings],
    [[{ peer: ALICE, message: SNAPSHOT_REFUSAL }], ['cannot create a snapshot for peers: no room']],
  )
})

test('no statement is made for a state machine without a digest', () => {
  const serving = new Serving()
  serving.execute(2)
  serving.machine.digest = () => new Uint8Array(32)
  serving.machine.watch.failed('digest', new Error('none'), null)
  serving.snapshots.onRequest(ALICE, { type: 'lasting-state-request', from: 0 })
  serving.pass(2 * MINUTE_MS)
  assert.equal(
    [serving.sent, serving.warnings],
    [[], ['cannot create a snapshot for peers: the state machine does not provide a digest of its state']],
  )
})

test('the snapshot server does no work after it stops', () => {
  const serving = new Serving()
  serving.execute(2)
  serving.snapshots.onRequest(ALICE, { type: 'lasting-state-request', from: 0 })
  serving.snapshots.stop()
  serving.pass(60 * MINUTE_MS)
  assert.is(serving.sent.length, 0)
})

test('while execution lags, a snapshot is taken directly after a commit', async () => {
  const serving = new Serving(true)
  serving.execute(3)
  serving.snapshots.onRequest(ALICE, { type: 'lasting-snapshot-request' })
  serving.pass(1000)
  assert.equal([serving.sent, serving.machine.snapshots], [[], 0])
  const [first] = serving.lagging.started
  serving.lagging.proceed((task) => (first?.tasks.includes(task) ? 'run' : 'wait'))
  await serving.executor.queue.until(() => serving.executor.executedBatches === 1)
  serving.pass(1000)
  assert.equal(
    serving.take('snapshot').map(({ message }) => message.executed),
    [1],
  )
})

test('a halted signer makes statements, but takes no snapshot', async () => {
  const serving = new Serving(true)
  serving.execute(2)
  serving.lagging.proceed(() => 'fatal')
  await serving.executor.queue.settle()
  serving.snapshots.onRequest(ALICE, { type: 'lasting-snapshot-request' })
  serving.snapshots.onRequest(BOB, { type: 'lasting-state-request', from: 0 })
  serving.pass(1000)
  assert.equal(
    serving.sent.map(({ peer, message }) => [peer, message.type]),
    [
      [ALICE, SNAPSHOT_REFUSAL.type],
      [BOB, 'state-epochs'],
      [BOB, 'state'],
    ],
  )
})

test('nothing is served before execution has reached the journal’s epoch, or while the runtime forbids it', () => {
  const serving = new Serving(true)
  let epochStart = 1
  Object.defineProperty(serving.journal, 'epochStartPosition', { get: () => epochStart })
  serving.execute(1)
  serving.snapshots.onRequest(BOB, { type: 'lasting-state-request', from: 0 })
  serving.pass(1000)
  epochStart = 0
  serving.lagging.canCapture = false
  serving.pass(1000)
  assert.equal(serving.sent, [])
  serving.lagging.canCapture = true
  serving.pass(1000)
  assert.is(serving.take('state').length, 1)
})

test('a runtime that can be captured only at a commit is served then', async () => {
  const serving = new Serving(true)
  serving.execute(1)
  serving.lagging.canCapture = false
  serving.snapshots.onRequest(BOB, { type: 'lasting-state-request', from: 0 })
  serving.pass(1000)
  serving.lagging.canCapture = true
  serving.lagging.proceed(() => 'run')
  await serving.executor.queue.settle()
  assert.is(serving.take('state').length, 1)
})

test.run()
