// runs in CI
/**
 * The driver: outputs wait until their records are durable, events of one turn share an append, and
 * a failed append stops everything.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { fakeEd25519 } from '../../src/lib/base/bls/fake-signatures.js'
import { MusigError } from '../../src/lib/base/errors.js'
import { Driver, type DriverObserver } from '../../src/lib/node/replica/driver.js'
import type { Signing } from '../../src/lib/node/storage/interfaces.js'
import type { Effect, Event, ExecutedBatch, Steppable } from '../../src/lib/protocol/core/events-and-effects.js'
import { decodeMessage, encodeMessage, type Message, messageCodec } from '../../src/lib/protocol/model/message.js'
import { LIMITS } from '../../src/lib/protocol/model/protocol-limits.js'
import { makeBatch, type Transaction } from '../../src/lib/protocol/model/transaction.js'
import type { DurableRecord } from '../../src/lib/protocol/model/write-ahead-log-records.js'
import { systemClock } from '../../src/lib/system/clock.js'
import { until } from '../until.js'
import { HeldStore, RecordingTransport } from './memory-ports.js'

const CLUSTER = '11'.repeat(32)
const codec = messageCodec(CLUSTER)
const idOf = (n: number) => n.toString(16).padStart(64, '0')

const promise = (n: number): Effect => ({
  type: 'persist',
  record: { type: 'promise', batchId: idOf(n), ballot: n } satisfies DurableRecord,
})
const fetch = (n: number): Message => ({ type: 'fetch', ids: [idOf(n)] })
const send = (n: number, to = 1): Effect => ({ type: 'send', to, message: fetch(n) })
const execute = (n: number): Effect => ({ type: 'execute', executed: { value: n } as unknown as ExecutedBatch })
const reply = (requestId: number): Effect => ({ type: 'reply', requestId, txId: idOf(1), status: 'taken' })

const TRANSACTION: Transaction = {
  deps: [],
  payload: new Uint8Array(),
  client: null,
  nonce: Uint8Array.of(1),
  expiry: null,
  signature: null,
}

const BATCH = makeBatch(fakeEd25519, CLUSTER, new Uint8Array(32), {
  epoch: 0,
  initiator: 2,
  sequence: 0,
  time: 0,
  transactions: [TRANSACTION],
})
const BATCH_CAME: Effect = { type: 'persist', record: { type: 'batch', batch: BATCH } }

/** Returns the outputs that the test has scripted for each event. */
class Scripted implements Steppable {
  readonly events: Event[] = []
  readonly script: Effect[][] = []
  wakeAt: number | undefined

  step(event: Event): Effect[] {
    this.events.push(event)
    return event.type === 'start' ? [] : (this.script.shift() ?? [])
  }
}

async function setUp(observers: DriverObserver[] = [], isAwaited = () => false, signing?: Signing) {
  const [steppable, store, transport] = [new Scripted(), new HeldStore(), new RecordingTransport()]
  const executed: unknown[] = []
  const failures: MusigError[] = []
  const driver = new Driver({
    steppable,
    clusterId: CLUSTER,
    store,
    transport,
    executed: (batch) => executed.push(batch.value),
    hasWaitingClients: isAwaited,
    failed: (error) => failures.push(error),
    observers,
    signing,
  })
  await driver.start()
  const sent = () =>
    transport.sent.map(
      ({ to, frame }) =>
        `${to}:${Number.parseInt((decodeMessage(codec, frame) as { ids: string[] }).ids[0] ?? '', 16)}`,
    )
  const receive = (...effects: Effect[]) => {
    steppable.script.push(effects)
    transport.handlers?.message(2, encodeMessage(codec, fetch(99)))
  }
  return { driver, steppable, store, transport, executed, failures, sent, receive }
}

/** Lets the current event loop turn and its follow-up work finish. */
async function turn(): Promise<void> {
  await new Promise((resolve) => setImmediate(resolve))
  await new Promise((resolve) => setTimeout(resolve, 5))
}

test('the start event is delivered first, and only once', async () => {
  const { steppable, receive } = await setUp()
  receive()
  assert.equal(
    steppable.events.map(({ type }) => type),
    ['start', 'message'],
  )
})

test('a step is reported as sent once all its messages have left, also those that follow the request', async () => {
  const { steppable, store, sent, receive } = await setUp()
  const reports = () => steppable.events.flatMap((event) => (event.type === 'sent' ? [event.task] : []))
  receive({ type: 'report-sent', task: 1 }, promise(1), send(1))
  receive({ type: 'report-sent', task: 2 }, { type: 'send', to: 1, message: fetch(2), isPassedOn: true })
  await turn()
  assert.equal([reports(), sent()], [[2], ['1:2']])
  store.appends[0]?.resolve()
  await turn()
  assert.equal(
    [reports(), sent()],
    [
      [2, 1],
      ['1:2', '1:1'],
    ],
  )
})

test('the transport reopens a link when the core asks for that', async () => {
  const { transport, receive } = await setUp()
  const reopened: number[] = []
  Object.assign(transport, { reopen: (signer: number) => reopened.push(signer) })
  receive({ type: 'reopen-link', signer: 3 })
  await until('the request', () => reopened.includes(3))
})

test('STALL-1: the batches of an ignored signer are not verified, so no message waits behind them', async () => {
  const { steppable, transport, receive } = await setUp([], undefined, {
    sign() {},
    verify() {},
    verifyAhead: () => true,
  })
  Object.assign(steppable, { ignores: (signer: number) => signer === 3 })
  transport.handlers?.message(3, encodeMessage(codec, { type: 'have', batch: BATCH, certificate: null }))
  receive()
  assert.equal(
    steppable.events.flatMap((event) => (event.type === 'message' ? event.from : [])),
    [3, 2],
  )
})

test('inputs wait behind those whose signatures are being verified, and keep their order', async () => {
  const finishers: (() => void)[] = []
  const signing: Signing = { sign() {}, verify() {}, verifyAhead: (_, __, then) => finishers.push(then) > 0 }
  const { driver, steppable, transport, receive } = await setUp([], undefined, signing)
  const seen = () => steppable.events.slice(1).map((event) => (event.type === 'message' ? event.message : event).type)
  transport.handlers?.message(2, encodeMessage(codec, { type: 'have', batch: BATCH, certificate: null }))
  receive()
  const submitted = driver.submit([TRANSACTION]).catch((error: unknown) => error)
  transport.handlers?.disconnected(2)
  finishers[1]?.()
  assert.equal(seen(), [])
  finishers[0]?.()
  assert.equal(seen(), ['have', 'fetch', 'submit', 'disconnected'])

  const held = driver.submit([TRANSACTION]).catch((error: unknown) => error)
  await driver.stop()
  finishers[2]?.()
  assert.is(seen().length, 4)
  for (const error of await Promise.all([submitted, held])) assert.match(String(error), 'was stopped')
})

for (const sender of ['an observer', 'the step'])
  test(`effects keep the order of their steps if a message of ${sender} closes a peer's link`, async () => {
    const observer: DriverObserver = {
      recordStep: ({ type }) => sender === 'an observer' && type === 'message' && driver.sendNow(9, fetch(9)),
    }
    const { driver, steppable, store, transport, sent, receive } = await setUp([observer])
    const record = transport.send.bind(transport)
    transport.send = (to, frame) => {
      if (to !== 9) return record(to, frame)
      steppable.script.push([send(2)])
      transport.handlers?.disconnected(9)
    }
    const passedOn: Effect[] =
      sender === 'the step' ? [{ type: 'send', to: 9, message: fetch(9), isPassedOn: true }] : []
    receive(...passedOn, promise(1), send(1))
    await turn()
    assert.equal(sent(), [])
    store.appends[0]?.resolve()
    await turn()
    assert.equal(sent(), ['1:1', '1:2'])
  })

test('a batch counts as pushed unless it responds to a request of a peer', async () => {
  const { steppable, transport, receive } = await setUp()
  const pushed: unknown[] = []
  transport.send = (...[, , isPushed]: unknown[]) => void pushed.push(isPushed)
  const have = (): Effect => ({ type: 'send', to: 9, message: { type: 'have', batch: BATCH, certificate: null } })
  steppable.script.push([have()])
  transport.handlers?.peers?.serve(9, encodeMessage(codec, fetch(1))).next()
  receive(have(), send(1, 9))
  await until('all are sent', () => pushed.length === 3)
  assert.equal(pushed, [false, true, false])
})

test('outputs after a record wait until it is durable, earlier outputs leave at once, and the order is kept', async () => {
  const { store, executed, sent, receive } = await setUp()
  receive(send(1), promise(1), send(2), execute(7), promise(2), send(3, 0))
  await turn()
  assert.equal(sent(), ['1:1'])
  assert.equal(executed, [])
  assert.is(store.appends.length, 1)
  assert.is(store.appends[0]?.records.length, 2)
  store.appends[0]?.resolve()
  await turn()
  assert.equal(sent(), ['1:1', '1:2', '0:3'])
  assert.equal(executed, [7])
})

test('a long run of executed batches lets the event loop turn, and keeps its order', async () => {
  const executed: unknown[] = []
  const turns: number[] = []
  const numbers = [1, 2, 3, 4, 5]
  const driver = new Driver({
    steppable: { wakeAt: undefined, step: () => numbers.map(execute) },
    clusterId: CLUSTER,
    store: new HeldStore(),
    transport: new RecordingTransport(),
    executed: ({ value }) => executed.push(value),
    failed: (error) => executed.push(error),
    clock: { ...systemClock, now: () => 30 * executed.length, nextTurn: async () => void turns.push(executed.length) },
  })
  await driver.start()
  await driver.stop()
  assert.equal([executed, turns], [numbers, [0, 2, 4]])
})

test('all events of one turn share one append', async () => {
  const { store, sent, receive } = await setUp()
  receive(promise(1), send(1))
  receive(promise(2), send(2))
  receive(promise(3), send(3))
  await turn()
  assert.is(store.appends.length, 1)
  assert.is(store.appends[0]?.records.length, 3)
  store.appends[0]?.resolve()
  await turn()
  assert.equal(sent(), ['1:1', '1:2', '1:3'])
})

test('steps continue during an append, and their outputs wait even if they have no record of their own', async () => {
  const { store, sent, receive } = await setUp()
  receive(promise(1), send(1))
  await turn()
  receive(send(2))
  receive(promise(3), send(3))
  receive(promise(4), send(4))
  await turn()
  assert.equal(sent(), [], 'a send of a later step may hang on the record that is under way')
  assert.is(store.appends.length, 1, 'one append at a time')
  store.appends[0]?.resolve()
  await turn()
  assert.equal(sent(), ['1:1', '1:2'])
  assert.is(store.appends[1]?.records.length, 2)
  store.appends[1]?.resolve()
  await turn()
  assert.equal(sent(), ['1:1', '1:2', '1:3', '1:4'])
})

test('a forwarded message waits for no record, of its own step or of an earlier one', async () => {
  const { store, sent, receive } = await setUp()
  receive(promise(1), send(1))
  await turn()
  receive(promise(2), { ...send(2), isPassedOn: true } as Effect, send(3))
  assert.equal(sent(), ['1:2'])
  store.appends[0]?.resolve()
  await turn()
  assert.equal(sent(), ['1:2', '1:1'])
})

test('records that no output waits for are delayed briefly to share an append', async () => {
  const { store, executed, sent, receive } = await setUp()
  receive(promise(1), execute(1))
  await turn()
  assert.is(store.appends.length, 0)
  receive(promise(2), send(2))
  await turn()
  assert.is(store.appends[0]?.records.length, 2)
  store.appends[0]?.resolve()
  await turn()
  assert.equal([executed, sent()], [[1], ['1:2']])
  receive(promise(3), execute(3))
  await turn()
  assert.is(store.appends.length, 1)
  await new Promise((resolve) => setTimeout(resolve, 80))
  assert.is(store.appends.length, 2, 'not for long')
})

test('records are not delayed if a caller waits for an execution, or once the driver stops', async () => {
  const awaited = await setUp([], () => true)
  awaited.receive(promise(1), execute(1))
  await turn()
  assert.is(awaited.store.appends.length, 1)
  const stopped = await setUp()
  stopped.receive(promise(1), execute(1))
  await turn()
  void stopped.driver.stop()
  await turn()
  assert.is(stopped.store.appends.length, 1)
})

test('the records of a received batch are not delayed, so its vote leaves as soon as the children have voted', async () => {
  const { store, receive } = await setUp()
  receive(BATCH_CAME)
  await turn()
  assert.is(store.appends.length, 1)
})

test('while a vote is being signed, the record of its batch waits for the record of the vote', async () => {
  const signing: { signed: (signature: Uint8Array) => void }[] = []
  const { steppable, store, receive } = await setUp([], () => false, {
    sign: (_, signed) => signing.push({ signed }),
    verify: () => {},
  })
  receive(BATCH_CAME, { type: 'sign', task: 3, message: new Uint8Array(32) })
  await turn()
  assert.is(store.appends.length, 0)
  steppable.script.push([promise(1), send(1)])
  signing[0]?.signed(Uint8Array.of(7))
  await turn()
  const answer = steppable.events.at(-1)
  assert.equal(answer?.type === 'signed' && [answer.task, answer.signature], [3, Uint8Array.of(7)])
  assert.is(store.appends.length, 1)
  assert.is(store.appends[0]?.records.length, 2)
})

test('a reply leaves after the records before it', async () => {
  const { driver, steppable, store } = await setUp()
  steppable.script.push([promise(1), reply(1)])
  let answered = false
  const answer = driver.submit([TRANSACTION]).then(() => {
    answered = true
  })
  await turn()
  assert.not.ok(answered)
  store.appends[0]?.resolve()
  await answer
})

test('after a failed append its outputs are not sent, no input is accepted, and waiting callers are notified', async () => {
  const { driver, steppable, store, sent, failures, receive, executed } = await setUp()
  steppable.script.push([promise(1), send(1), execute(1), reply(1)])
  const answer = driver.submit([TRANSACTION])
  const refused = answer.then(
    () => undefined,
    (error: MusigError) => error.code,
  )
  await turn()
  receive(send(2), promise(2))
  store.appends[0]?.reject(new MusigError('STORE_FAILED', 'the disk is full'))
  assert.is(await refused, 'STORE_FAILED')
  await turn()
  assert.equal([failures.length, failures[0]?.code], [1, 'STORE_FAILED'])
  const steps = steppable.events.length
  receive(send(3))
  await turn()
  assert.is(steppable.events.length, steps)
  assert.equal(sent(), [])
  assert.equal(executed, [])
  assert.is(store.appends.length, 1)
})

test('a bug in a step stops the driver as well', async () => {
  const { steppable, failures, receive, sent } = await setUp()
  steppable.step = () => {
    throw new TypeError('x is undefined')
  }
  receive(send(1))
  await turn()
  assert.is(failures[0]?.code, 'INTERNAL')
  assert.equal(sent(), [])
})

test('undecodable frames are dropped and reported', async () => {
  const refused: string[] = []
  const { steppable, transport, failures } = await setUp([
    { undecodable: (from, reason) => refused.push(`${from} ${reason}`) },
  ])
  for (const frame of [new Uint8Array(), Uint8Array.of(0xff, 0xff), Uint8Array.of(0xa0), new Uint8Array(100)])
    transport.handlers?.message(3, frame)
  await turn()
  assert.is(refused.length, 4)
  assert.ok(refused.every((line) => line.startsWith('3 ')))
  assert.is(steppable.events.length, 1)
  assert.equal(failures, [])
})

test('a message too large for receivers is dropped and reported, and later messages are sent', async () => {
  const dropped: string[] = []
  const { receive, sent, failures } = await setUp([{ unsendable: (to, what) => dropped.push(`${to} ${what}`) }])
  const ids = Array.from({ length: 440_000 }, () => idOf(1))
  receive({ type: 'send', to: 1, message: { type: 'fetch', ids } }, send(2))
  await turn()
  assert.match(dropped.join(), /^1 a fetch of \d+ bytes$/)
  assert.equal(sent(), ['1:2'])
  assert.equal(failures, [])
})

test('a large message is sent', async () => {
  const { transport, receive } = await setUp()
  receive({ type: 'send', to: 1, message: { type: 'fetch', ids: Array.from({ length: 260_000 }, () => idOf(1)) } })
  await turn()
  assert.is(transport.sent.length, 1)
})

test('a record too large to be read again never gets into the store', async () => {
  const { store, receive, failures } = await setUp()
  receive(
    { type: 'persist', record: { type: 'promise', batchId: '00'.repeat(LIMITS.recordBytes), ballot: 1 } },
    send(1),
  )
  await turn()
  assert.is(failures[0]?.code, 'INTERNAL')
  assert.is(store.appends.length, 0)
})

test('a message object is encoded once for any number of receivers', async () => {
  const { transport, receive } = await setUp()
  const message = fetch(5)
  receive({ type: 'send', to: 0, message }, { type: 'send', to: 1, message })
  await turn()
  assert.is(transport.sent.length, 2)
  assert.is(transport.sent[0]?.frame, transport.sent[1]?.frame)
})

test('ticks fire when they are due, also if the time was moved, and never after the driver stops', async () => {
  const { driver, steppable, receive } = await setUp()
  const ticks = () => steppable.events.filter(({ type }) => type === 'tick').length
  steppable.wakeAt = performance.now() + 3_600_000
  receive()
  steppable.wakeAt = performance.now() + 20
  receive()
  const step = steppable.step.bind(steppable)
  steppable.step = (event) => {
    if (event.type === 'tick') {
      assert.ok(event.now >= (steppable.wakeAt ?? 0), 'not before its time')
      steppable.wakeAt = undefined
    }
    return step(event)
  }
  await until('the tick', () => steppable.wakeAt === undefined)
  assert.is(ticks(), 1)
  steppable.wakeAt = performance.now() + 10
  receive()
  await driver.stop()
  await new Promise((resolve) => setTimeout(resolve, 30))
  assert.is(ticks(), 1)
})

test('stop waits for work in progress', async () => {
  const { driver, store, sent, receive } = await setUp()
  receive(promise(1), send(1))
  await turn()
  let stopped = false
  const stopping = driver.stop().then(() => {
    stopped = true
  })
  await turn()
  assert.not.ok(stopped)
  store.appends[0]?.resolve()
  await stopping
  assert.equal(sent(), ['1:1'])
  receive(send(2))
  await turn()
  assert.equal(sent(), ['1:1'])
})

test('a message about results is quiet, unless its step has an effect', async () => {
  const calls: string[] = []
  const observer = { recordStep: () => calls.push('step'), recordQuietMessage: () => calls.push('quiet') }
  const { driver, steppable, transport, receive } = await setUp([observer])
  const share = encodeMessage(codec, { type: 'result-share', request: idOf(1), summaries: [], signature: null })
  for (const effects of [[], [send(1)]]) {
    steppable.script.push(effects)
    transport.handlers?.message(2, share)
  }
  receive()
  await until('the three messages', () => calls.length === 4)
  assert.equal(calls.slice(1), ['quiet', 'step', 'step'])
  await driver.stop()
})

test.run()
