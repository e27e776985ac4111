/** Links each person to a random account, and finds the accounts whose link the store has lost. */
import { randomBytes } from 'node:crypto'
import { inChunks } from '../../../base/collections.js'
import { MusigError } from '../../../base/errors.js'
import { sha256OfText } from '../../../base/hash.js'
import { MAX_VALUES_PER_REQUEST } from '../../client/sealed/sealer.js'
import type { StoredAccount } from '../../machine/accounts.js'
import { type Account, accountKey } from '../../machine/keys.js'
import type { Owner } from '../../machine/sealed/references.js'
import type { ClusterAccess, HolderState } from './holder-state.js'
import type { SealedStore } from './store.js'

const DIGITS = 24
/** The other digits are a checksum, by which an audit tells a pseudonym from a user that a server has derived. */
const RANDOM_DIGITS = 17
const PSEUDONYM_FORM = new RegExp(`^[0-9a-f]{${DIGITS}}@`)

export class Pseudonyms {
  /** The enrolled accounts to which no person is linked. Their people can neither reach nor erase them. */
  readonly unlinked = new Set<Account>()

  constructor(
    private readonly store: SealedStore,
    private readonly forLogins: ClusterAccess,
    private readonly state: HolderState,
  ) {}

  /** Returns a person's account, which is new if the last one was erased. */
  async accountOf(identity: string, former: Account | undefined): Promise<Account> {
    const { store } = this
    const person = sha256OfText(`musig/v1/person\0${identity}`)
    const read = (name: Account) => this.forLogins.query(accountKey(name)) as Promise<StoredAccount | undefined>
    const known = former && (await read(former))
    const proposed = former && known && !known.isErased ? former : randomAccount(this.state.issuer)
    let account = await store.link(person, proposed)
    if ((await read(account))?.isErased) {
      const erased = account
      await store.erase(erased)
      account = await store.link(person, proposed === erased ? randomAccount(this.state.issuer) : proposed)
      if (account === erased)
        throw new MusigError('STORE_FAILED', `the store does not delete the pseudonym of the erased account ${erased}`)
    }
    this.unlinked.delete(account)
    return account
  }

  /**
   * Compares the enrolled accounts with the links. A link is stored before its account is enrolled, so
   * reading the accounts first reports nobody who registers meanwhile.
   *
   * A stored pseudonym of release 0.9.0 has no checksum, and looks like the `formerUser` of a person who has
   * not come back yet. It counts only if it is among `owners`, whose values a row has, and if this
   * server uses pseudonyms at all.
   */
  async audit(owners: ReadonlySet<Owner>): Promise<void> {
    const found: Account[] = []
    let hasLinks = false
    for await (const accounts of this.state.enrolledAccounts()) {
      const candidates = accounts.filter((account) => PSEUDONYM_FORM.test(account))
      const linked = new Set(await this.#linkedAmong(candidates))
      hasLinks ||= linked.size > 0
      found.push(...candidates.filter((account) => !linked.has(account)))
    }
    const lost = found.filter((account) => hasChecksum(account) || (hasLinks && owners.has(account)))
    for (const account of await this.#stillUnlinked(lost)) this.unlinked.add(account)
  }

  /** Forgets the accounts that any process has erased or linked again since the audit. */
  async recheck(): Promise<void> {
    const accounts = [...this.unlinked]
    const remaining = new Set(await this.#stillUnlinked(accounts))
    for (const account of accounts) if (!remaining.has(account)) this.unlinked.delete(account)
  }

  /** The cluster is asked last, because an erasure deletes the link only after it has closed the account. */
  async #stillUnlinked(accounts: readonly Account[]): Promise<Account[]> {
    const remaining: Account[] = []
    for (const some of inChunks(accounts, MAX_VALUES_PER_REQUEST)) {
      const linked = (await this.store.linkedAmong?.(some)) ?? []
      const settled = new Set([...linked, ...(await this.state.erasedAmong(some))])
      remaining.push(...some.filter((account) => !settled.has(account)))
    }
    return remaining
  }

  /** A store without `linkedAmong` shows only who has neither a link nor a value. */
  async #linkedAmong(accounts: readonly Account[]): Promise<Owner[]> {
    if (this.store.linkedAmong) return this.store.linkedAmong(accounts)
    const owners = new Set(await this.store.owners())
    return accounts.filter((account) => owners.has(account))
  }
}

function randomAccount(issuer: string): Account {
  return `${withChecksum(randomBytes(DIGITS / 2).toString('hex'))}@${issuer}`
}

function hasChecksum(account: Account): boolean {
  return account.startsWith(withChecksum(account))
}

function withChecksum(digits: string): string {
  const random = digits.slice(0, RANDOM_DIGITS)
  return (random + sha256OfText(`musig/v1/pseudonym\0${random}`)).slice(0, DIGITS)
}
