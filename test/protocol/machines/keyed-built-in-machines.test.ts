/** The keyed ledger and document store must behave exactly like their whole-state versions. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex } from '../../../src/lib/base/bytes.js'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import { mutated } from '../../../src/lib/protocol/machines/compliance-tests.js'
import { InMemoryKeyedMachine } from '../../../src/lib/protocol/machines/in-memory-keyed-machine.js'
import { Documents, deletePayload, putPayload } from '../../../src/lib/protocol/machines/json-document-store.js'
import type { KeyedApplication } from '../../../src/lib/protocol/machines/keyed-application.js'
import { keyedDocuments } from '../../../src/lib/protocol/machines/keyed-documents.js'
import { keyedLedger } from '../../../src/lib/protocol/machines/keyed-ledger.js'
import { Ledger, openPayload, transferPayload } from '../../../src/lib/protocol/machines/ledger.js'
import type { Transaction } from '../../../src/lib/protocol/model/transaction.js'
import { freshSeed } from '../../fresh-seed.js'
import { CLIENTS, POSITION, transactionOf, transactionOfText } from './compliance.js'

const SEED = freshSeed()
const NAMES = ['a', 'a/1', 'a/2', 'B', '__proto__', '7']

/** Runs both versions side by side, and compares their receipts and answers as JSON text. */
class Versions<Old extends Ledger | Documents> {
  readonly keyed: InMemoryKeyedMachine

  constructor(
    readonly old: Old,
    application: KeyedApplication,
  ) {
    this.keyed = new InMemoryKeyedMachine(application)
  }

  apply(transaction: Transaction, time = 0): boolean {
    const [old, keyed] = [this.old, this.keyed].map((machine) => ({
      check: machine.check(transaction),
      objection: machine.objection(transaction),
      receipt: machine.apply(transaction, { ...POSITION, time }),
    }))
    assert.is(JSON.stringify(keyed), JSON.stringify(old), `MUSIG_TEST_SEED=${SEED}`)
    return keyed?.receipt.ok === true
  }

  query(path: string): unknown {
    const answer = this.keyed.query(path)
    assert.ok(
      JSON.stringify(answer) === JSON.stringify(this.old.query(path)),
      `${path.slice(0, 40)}, MUSIG_TEST_SEED=${SEED}`,
    )
    return answer
  }

  /** Follows a listing to its end, and returns the number of pages. */
  countPages(path: string): number {
    const { next } = this.query(path) as { next: string | null }
    return next === null ? 1 : 1 + this.countPages(next)
  }

  /** A restore validates every stored value. */
  restoreKeyed(): void {
    this.keyed.restore(this.keyed.snapshot())
  }
}

/** Sometimes makes a transaction invalid or empty. */
function disturbed(transaction: Transaction, random: SeededRandom): Transaction {
  const changes: Partial<Transaction>[] = [
    { payload: mutated(transaction.payload, random) },
    { payload: new Uint8Array() },
    { deps: transaction.deps.slice(1) },
    { client: null },
  ]
  return { ...transaction, ...changes[random.upTo(30)] }
}

test('ledger/4 gives the receipts and answers of ledger/3', () => {
  const [random, versions] = [new SeededRandom(SEED), new Versions(new Ledger(3), keyedLedger)]
  let succeeded = 0
  for (let i = 0; i < 500; i++) {
    const [from, to] = [random.pick(NAMES), random.pick(NAMES)]
    const draft = random.upTo(9) === 0 ? openPayload(from, 500) : transferPayload(from, to, 1 + random.upTo(200))
    const client = random.upTo(30) === 0 ? random.pick(CLIENTS) : CLIENTS[from.length % CLIENTS.length]
    if (versions.apply(disturbed(transactionOf(draft, client), random))) succeeded++
    for (const path of ['accounts', `acct:${from}`, `acct:${to}`, 'acct:', 'acct:*', from]) versions.query(path)
    if (i % 100 === 99) versions.restoreKeyed()
  }
  assert.ok(succeeded > 15, `${succeeded} succeeded, MUSIG_TEST_SEED=${SEED}`)
})

function randomChange(random: SeededRandom, versionOf: (id: string) => number) {
  const [op, id] = [random.pick(['create', 'update', 'put', 'put', 'patch', 'delete', 'expect']), random.pick(NAMES)]
  // These contents resemble the stored form of an entry.
  const content = random.pick([null, 1.5, '"expires":', { expires: 3, version: null }, { n: [random.upTo(9), 'é'] }])
  const hasContent = op !== 'delete' && op !== 'expect'
  return {
    op,
    id,
    ...(hasContent && { [op === 'patch' ? 'patch' : 'document']: content }),
    ...(hasContent && random.upTo(2) === 0 && { seconds: random.upTo(20) }),
    ...(op !== 'create' && random.upTo(2) === 0 && { version: versionOf(id) + random.upTo(1) }),
  }
}

test('documents/5 gives the receipts and answers of documents/4, with expiry and garbage collection', () => {
  const [random, versions] = [new SeededRandom(SEED), new Versions(new Documents(4), keyedDocuments)]
  const versionOf = (id: string) => (versions.query(`version:${id}`) as { version: number }).version
  let succeeded = 0
  for (let time = 10; time < 510; time++) {
    const changes = Array.from({ length: 1 + random.upTo(2) }, () => randomChange(random, versionOf))
    const text = JSON.stringify(random.upTo(3) === 0 ? { op: 'all', changes } : changes[0])
    const deps = changes.map(({ id }) => `doc:${id}`)
    if (versions.apply(disturbed(transactionOfText(deps, text), random), time - random.upTo(5))) succeeded++
    if (random.upTo(20) === 0) for (const machine of [versions.old, versions.keyed]) machine.collectGarbage(time - 5)
    const [a, b] = [random.pick(NAMES), random.pick(NAMES)]
    const paths = [`doc:${a}`, `doc:${a},${b},,none`, `docs:${a}`, `docs:,${a}`, `docs:${a},${b}`, `version:${a}`]
    for (const path of [...paths, 'documents', 'docs:', 'doc:', 'doc:*', 'version:', a]) versions.query(path)
    if (time % 100 === 9) versions.restoreKeyed()
  }
  assert.ok(succeeded > 80 && versionOf('') > 0, `${succeeded} succeeded, MUSIG_TEST_SEED=${SEED}`)
})

test('documents/5 ends its pages where documents/4 does', () => {
  const versions = new Versions(new Documents(4), keyedDocuments)
  const ids = (prefix: string, length: number) => Array.from({ length }, (_, i) => `${prefix}${i}`)
  for (const id of ids('large', 7)) versions.apply(transactionOf(putPayload(id, 'x'.repeat(250_000))))
  for (const id of ids('small', 1001)) versions.apply(transactionOf(putPayload(id, 1)))
  assert.is(versions.countPages('docs:large'), 2)
  assert.is(versions.countPages(`doc:large0,large0,${ids('large', 7).join()}`), 2)
  assert.is(versions.countPages('docs:small'), 2)
  assert.is(versions.countPages(`doc:${ids('small', 1001).join()}`), 2)
  versions.keyed.replaceEntries(ids('doc:', 10_001).map((key) => [key, '{"expires":null,"version":2}']))
  assert.equal(versions.keyed.query('docs:'), { documents: [], next: 'docs:,9998' })
})

test('values that the state machine could not have written are rejected', () => {
  for (const value of ['1', '{"balance":-1,"owner":""}', '{"document":1,"expires":"x","version":1}', '{"version":1}']) {
    assert.throws(() => new InMemoryKeyedMachine(keyedLedger).replaceEntries([['acct:a', value]]), /not an account/)
    assert.throws(() => new InMemoryKeyedMachine(keyedDocuments).replaceEntries([['doc:a', value]]), /not an entry/)
  }
})

test('the stored values never change, because digests cover them', () => {
  const [ledger, documents] = [new InMemoryKeyedMachine(keyedLedger), new InMemoryKeyedMachine(keyedDocuments)]
  ledger.apply(transactionOf(openPayload('a', 5), new Uint8Array(32)))
  assert.equal(ledger.entries(), [['acct:a', `{"balance":5,"owner":"${toHex(new Uint8Array(32))}"}`]])
  for (const draft of [putPayload('a', 1), deletePayload('a')]) documents.apply(transactionOf(draft))
  documents.collectGarbage(0)
  documents.apply(transactionOfText(['doc:b'], '{"op":"put","id":"b","document":{"y":1,"x":2},"seconds":9}'))
  assert.equal(documents.entries(), [
    ['doc:', '{"expires":null,"version":2}'],
    ['doc:b', '{"document":{"x":2,"y":1},"expires":9,"version":3}'],
  ])
})

test.run()
