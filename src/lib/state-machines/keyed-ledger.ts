/**
 * The ledger as a keyed state machine, from version 4 on. The key `acct:NAME` has the value
 * `{"balance":N,"owner":"HEX"}`. `ledger.ts` has the operations and their rules.
 */
import { fromHex, toHex } from '../base/bytes.js'
import { type EntryReader, type KeyedApplication, NO_WRITES } from './keyed-application.js'
import type { StoredValue } from './keyed-state-machine.js'
import {
  type Account,
  type Accounts,
  accountKey,
  applyLedgerOperation,
  checkLedgerOperation,
  describeAccount,
} from './ledger.js'
import { EMPTY_RECEIPT, isEmptyTransaction } from './no-op-transaction.js'
import { checkExactNumbers } from './parse-operation-payloads.js'

const PREFIX = accountKey('')
const STORED_ACCOUNT = /^\{"balance":(\d+),"owner":"[0-9a-f]{64}"\}$/

export const keyedLedger: KeyedApplication = {
  check: (transaction) => (isEmptyTransaction(transaction) ? undefined : checkLedgerOperation(transaction)),
  objection: checkExactNumbers,

  apply(transaction, _position, read) {
    if (isEmptyTransaction(transaction)) return { receipt: EMPTY_RECEIPT, writes: NO_WRITES }
    const accounts = new ChangedAccounts(read)
    const receipt = applyLedgerOperation(accounts, transaction)
    return { receipt, writes: receipt.ok ? accounts.writes() : NO_WRITES }
  },

  keysOf(path) {
    if (path === 'accounts') return { prefix: PREFIX }
    return path.startsWith(PREFIX) ? [path] : []
  },

  startQuery: (path) => (path === 'accounts' ? startTotals() : startLookup()),

  validateEntry(key, value) {
    const isAccount = key.startsWith(PREFIX) && Number.isSafeInteger(Number(STORED_ACCOUNT.exec(value)?.[1]))
    return isAccount ? undefined : `the value of “${key}” is not an account of the ledger`
  },
}

/** The accounts as one transaction sees them. */
class ChangedAccounts implements Accounts {
  readonly #changed: [name: string, account: Account][] = []

  constructor(private readonly read: (key: string) => StoredValue) {}

  get(name: string): Account | undefined {
    const stored = this.read(accountKey(name))
    return stored === undefined ? undefined : decodeAccount(stored)
  }

  change(name: string): Account | undefined {
    const account = this.get(name)
    if (account) this.set(name, account)
    return account
  }

  set(name: string, account: Account): void {
    this.#changed.push([name, account])
  }

  writes(): Map<string, string> {
    const writes = new Map<string, string>()
    for (const [name, account] of this.#changed) writes.set(accountKey(name), encodeAccount(account))
    return writes
  }
}

function encodeAccount({ balance, owner }: Account): string {
  return `{"balance":${balance},"owner":"${toHex(owner)}"}`
}

function decodeAccount(stored: string): Account {
  const { balance, owner } = JSON.parse(stored)
  return { owner: fromHex(owner), balance }
}

function startTotals(): EntryReader<unknown> {
  const totals = { count: 0, sum: 0 }
  return {
    add(_key, value) {
      totals.count++
      totals.sum += decodeAccount(value).balance
      return true
    },
    finish: () => totals,
  }
}

function startLookup(): EntryReader<unknown> {
  let found: object | undefined
  return {
    add(key, value) {
      found = describeAccount(key.slice(PREFIX.length), decodeAccount(value))
      return false
    },
    finish: () => found,
  }
}
