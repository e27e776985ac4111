// runs in CI
/** How a client sends its transactions in a cluster with fair order, with scripted signers. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { fromCbor } from '../../src/lib/base/codec.js'
import { MusigError } from '../../src/lib/base/errors.js'
import { FailureDetector } from '../../src/lib/client/connections/failure-detector.js'
import { ConnectionFailed } from '../../src/lib/client/connections/http-call.js'
import { CopySender, MAX_COPIES_IN_FLIGHT } from '../../src/lib/client/submitting/copy-sender.js'
import { PendingTransaction, type SendOptions } from '../../src/lib/client/submitting/pending-transaction.js'
import { SignerSelector } from '../../src/lib/client/submitting/signer-selection.js'
import { TransactionSender } from '../../src/lib/client/submitting/transaction-sender.js'
import type { OrderRules } from '../../src/lib/protocol/contract/fair-order-header.js'
import { transactionsCodec } from '../../src/lib/protocol/model/transaction.js'
import { until } from '../until.js'

const SIGNERS = [0, 1, 2, 3, 4]
/** Ends only after all tests, so that no request keeps the process alive. */
const NEVER = new Promise<never>((_, reject) => test.after(() => reject(new Error('the tests are over'))))
NEVER.catch(() => {})
const BUSY = { code: 'BUSY', message: 'later', definite: true }

interface Script {
  rules?: OrderRules
  /** Resolves when the connection for copies to a signer is ready. */
  connect?: (signer: number) => Promise<unknown>
  /** Returns whether a signer holds the copies. */
  holds?: (signer: number) => boolean | Promise<boolean>
  /** Returns the error with which a signer answers a waiting request, if any. */
  refuse?: (signer: number) => object | undefined | Promise<object | undefined>
}

/** A sender for five signers, which waits at signer 0 first. `seen` lists what they received. */
function scripted({ rules = { order: 'fair', n: 5, quorum: 4 }, connect, holds = () => true, refuse }: Script = {}) {
  const seen: { signer: number; nonces: number[]; kind: 'copy' | 'to all' | 'alone' }[] = []
  const noncesOf = (body: Uint8Array) =>
    fromCbor(transactionsCodec, body, body.length).map(({ nonce }) => nonce[0] ?? 0)
  const [signers, canCommit] = [() => SIGNERS, async () => true]
  const selector = new SignerSelector(signers, canCommit)
  selector.next = ({ to, tried }) => [...(typeof to === 'number' ? [to] : []), ...SIGNERS].find((at) => !tried.has(at))
  const sender = new TransactionSender({
    signers,
    selector,
    failureDetector: new FailureDetector(canCommit),
    post: async (signer, { body, isSentToAll }) => {
      const nonces = noncesOf(body)
      seen.push({ signer, nonces, kind: isSentToAll ? 'to all' : 'alone' })
      const error = await refuse?.(signer)
      return { results: nonces.map(() => (error ? { error } : { txId: 'a' })), shared: [], receipts: [] }
    },
    copies: new CopySender({
      signers,
      rules: () => rules,
      post: async (signer, { body, whenConnected }) => {
        await connect?.(signer)
        await whenConnected?.()
        const nonces = noncesOf(body)
        seen.push({ signer, nonces, kind: 'copy' })
        return { refused: (await holds(signer)) ? [] : [...nonces.keys()] }
      },
    }),
    checkSigner: () => {},
    onExecuted: () => {},
    describeSigners: () => 'a signer',
  })
  const submit = (nonce: number, options: Partial<SendOptions> = {}, expiry: number | null = null) =>
    sender.submit(
      { deps: ['k'], payload: new Uint8Array(), client: null, nonce: Uint8Array.of(nonce), expiry, signature: null },
      { to: undefined, timeoutMs: 60_000, wait: 'executed', again: false, ...options },
    )
  const errorOf = (...args: Parameters<typeof submit>) =>
    submit(...args).then(undefined, (error) => error) as Promise<MusigError>
  const receiversOf = (nonce: number) => seen.flatMap(({ signer, nonces }) => (nonces.includes(nonce) ? [signer] : []))
  return { seen, sender, submit, errorOf, receiversOf }
}

const nextTurn = () => new Promise((resolve) => setImmediate(resolve))

test('a group goes to every signer once, and the client waits at one of them', async () => {
  const { seen, submit } = scripted()
  await Promise.all([submit(1), submit(2)])
  assert.equal(seen.map(({ signer, nonces, kind }) => `${signer} ${nonces} ${kind}`).sort(), [
    '0 1,2 to all',
    '1 1,2 copy',
    '2 1,2 copy',
    '3 1,2 copy',
    '4 1,2 copy',
  ])
})

test('a named signer, and a cluster with the default order, get no copies', async () => {
  const [named, plain] = [scripted(), scripted({ rules: { n: 5, quorum: 4 } })]
  await Promise.all([named.submit(1, { to: 2 }), plain.submit(1)])
  assert.equal(named.seen, [{ signer: 2, nonces: [1], kind: 'alone' }])
  assert.equal(plain.seen, [{ signer: 0, nonces: [1], kind: 'alone' }])
})

test('a client that knows only some signers lets its signer relay', async () => {
  const { seen, submit } = scripted({ rules: { order: 'fair', n: 7, quorum: 6 } })
  await submit(1)
  assert.is(seen.find(({ signer }) => signer === 0)?.kind, 'alone')
})

test('no signer sees a transaction before a quorum is connected, and one may never connect', async () => {
  let connectThird = () => {}
  const third = new Promise<void>((resolve) => {
    connectThird = resolve
  })
  const { seen, submit, receiversOf } = scripted({
    connect: async (signer) => (signer === 4 ? NEVER : signer === 3 && third),
  })
  const result = submit(1)
  for (let turn = 0; turn < 3; turn++) await nextTurn()
  assert.equal(seen, [])
  connectThird()
  await nextTurn()
  assert.equal(receiversOf(1).sort(), [0, 1, 2, 3])
  await result
})

test('a signer that acknowledges nothing does not hold the copies of later transactions back', async () => {
  const { sender, errorOf, receiversOf } = scripted({ refuse: () => NEVER })
  for (let nonce = 1; nonce <= 5; nonce++) {
    void errorOf(nonce)
    await nextTurn()
    await nextTurn()
    assert.equal(receiversOf(nonce).sort(), SIGNERS)
  }
  sender.close()
})

test('a signer that says it is busy keeps nothing from the others, which return the results', async () => {
  const { submit, receiversOf } = scripted({
    refuse: (signer) => (signer === 0 ? { ...BUSY, afterMs: 1e6 } : undefined),
  })
  assert.is((await submit(1)).via, 1)
  const second = submit(2)
  await nextTurn()
  await nextTurn()
  assert.equal(new Set(receiversOf(2).filter((signer) => signer !== 0)), new Set([1, 2, 3, 4]))
  assert.is((await second).via, 1)
})

test('a hung signer gets a bounded number of requests, and later only unfinished transactions', async () => {
  let resume = (_: boolean) => {}
  const hung = new Promise<boolean>((resolve) => {
    resume = resolve
  })
  let isStalled = false
  const { seen, sender, submit, errorOf } = scripted({
    holds: (signer) => signer !== 4 || hung,
    refuse: () => (isStalled ? NEVER : undefined),
  })
  for (let nonce = 0; nonce < 3 * MAX_COPIES_IN_FLIGHT; nonce++) await submit(nonce)
  isStalled = true
  void errorOf(200)
  await until('the last copies', () => seen.some(({ nonces }) => nonces.includes(200)))
  const received = () => seen.filter(({ signer }) => signer === 4)
  assert.is(received().length, MAX_COPIES_IN_FLIGHT)
  resume(true)
  await nextTurn()
  assert.equal(received().slice(MAX_COPIES_IN_FLIGHT), [{ signer: 4, nonces: [200], kind: 'copy' }])
  sender.close()
})

test('while most signers are slow, the fast ones get no transaction earlier than they do', async () => {
  const { submit, receiversOf } = scripted({ holds: (signer) => signer === 1 || NEVER })
  for (let nonce = 0; nonce < 2 * MAX_COPIES_IN_FLIGHT; nonce++) {
    await submit(nonce)
    assert.equal(receiversOf(nonce).sort(), SIGNERS)
  }
})

test('an error is definite only if every copy was refused too', async () => {
  const expired = { code: 'REJECTED', message: 'past its expiry', definite: true }
  const late = (isHeld: boolean) => nextTurn().then(() => isHeld)
  for (const error of [expired, BUSY]) {
    const refused = await scripted({ holds: () => late(false), refuse: () => error }).errorOf(1, {}, 5)
    assert.equal([refused.code, refused.definite], [error.code, true])
  }
  for (const error of [expired, BUSY])
    for (const holds of [(signer: number) => late(signer === 3), (signer: number) => signer === 3 && NEVER]) {
      const held = await scripted({ holds, refuse: () => error }).errorOf(1, { timeoutMs: 200 }, 5)
      assert.equal([held.code, held.definite], ['TIMED_OUT', false])
    }
})

test('a cluster that is down is reported as unreachable', async () => {
  const down = () => Promise.reject(new ConnectionFailed('refused', false))
  const error = await scripted({ connect: down, refuse: down }).errorOf(1)
  assert.ok(error instanceof MusigError)
  assert.equal([error.code, error.definite], ['UNREACHABLE', true])
})

test('a transaction that all signers refused is sent to all of them again', async () => {
  let isLimited = true
  const { seen, submit } = scripted({
    holds: () => !isLimited,
    refuse: async () => {
      await nextTurn()
      const error = isLimited ? { ...BUSY, afterMs: 1 } : undefined
      isLimited = false
      return error
    },
  })
  await submit(1)
  assert.equal(seen.map(({ kind }) => kind).sort(), [...Array(8).fill('copy'), 'to all', 'to all'])
})

test('a signer that refuses a copy has received it, and may hold one that was sent twice', async () => {
  for (const isRepeated of [false, true]) {
    const copies = new CopySender({
      signers: () => [0, 1],
      rules: () => ({ order: 'fair', n: 2, quorum: 2 }),
      post: async (_, { onRepeat }) => {
        if (isRepeated) onRepeat?.()
        return { refused: [0] }
      },
    })
    const bytes = new Uint8Array()
    const transaction = { deps: ['k'], payload: bytes, client: null, nonce: bytes, expiry: null, signature: null }
    const options = { to: undefined, timeoutMs: 60_000, wait: 'executed', again: false } as const
    const pending = new PendingTransaction(transaction, options, () => {})
    await copies.send([pending], 0, bytes)?.answered
    assert.equal([pending.wasReceived, pending.mayBeAdmitted], [true, isRepeated])
  }
})

test.run()
