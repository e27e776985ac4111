/**
 * The rights of a token that one or several entries list. Every member sees the digests of all
 * others, and can copy one into its own list, so a further entry must never take anything away from
 * a token's holder (MEMBER-8). It gives only what its author could also give with a token of its own.
 */
import { type Id, toHex } from '../../../base/bytes.js'
import { present } from '../../../base/errors.js'
import type { KnownToken, Role } from '../../../protocol/members/entries.js'
import type { OwnedEntry } from '../../../protocol/members/owned-entries.js'
import { type Quota, quotasOf } from '../admission/quotas.js'

export interface AcceptedToken extends KnownToken {
  id: Id
  /** The share of the node that its callers use. Absent if the token belongs to no member, and is its own share. */
  share?: string | undefined
  isForGuests?: boolean | undefined
}

/** How a request shows a token: with the proof of a user's key, in a header, or in its URL. */
export type TokenForm = 'user' | 'header' | 'url'

const ROLES_OF_FORM: Record<TokenForm, readonly Role[]> = {
  user: ['user'],
  header: ['operate', 'submit', 'read'],
  url: ['read'],
}

/**
 * A token that several members list has a share apart from theirs. In the share of either, the other
 * could starve it or spend that share.
 */
export function shareOf(entries: readonly OwnedEntry[]): string | undefined {
  if (entries.every(({ owner }) => !owner)) return undefined
  const owners = entries.map(({ owner }) => (owner ? toHex(owner.publicKey) : 'file'))
  return `member ${owners.sort().join(' ')}`
}

/** Members choose the names of their tokens, so only the id tells those apart. */
export function callerNameOf({ name, id, share }: Pick<AcceptedToken, 'name' | 'id' | 'share'>): string {
  return share === undefined ? name : `${id} ${share}`
}

type Entries = readonly OwnedEntry<KnownToken>[]

/** Returns the entries that allow this form, or else one whose role explains the refusal. */
export function tokensForForm(entries: Entries, form: TokenForm): Entries {
  const fitting = entries.filter(({ entry }) => ROLES_OF_FORM[form].includes(entry.role))
  return fitting.length > 0 ? fitting : entries.slice(0, 1)
}

/** Gives a token the most that any of these entries allows. */
export function acceptedToken(id: Id, entries: Entries): AcceptedToken {
  const tokens = entries.map(({ entry }) => entry)
  const first = present(tokens[0], 'an entry of a listed token')
  const common = { id, share: shareOf(entries), isForGuests: tokens.every(isForGuests) }
  if (tokens.length === 1) return { ...first, ...common }
  const quotas = tokens.map(quotasOf)
  const mostOf = (group: 'account' | 'guests', unit: keyof Quota) => highest(quotas.map((one) => one[group][unit]))
  return {
    ...first,
    ...common,
    role: ROLES_OF_FORM.header.find((role) => tokens.some((token) => token.role === role)) ?? first.role,
    origins: tokens.flatMap(({ origins = [] }) => origins),
    readOnly: tokens.every(({ readOnly }) => readOnly),
    perSecond: highest(tokens.map(({ perSecond = 0 }) => perSecond)),
    accountBytes: mostOf('account', 'bytes'),
    accountWorkMs: mostOf('account', 'workMs'),
    guestBytes: mostOf('guests', 'bytes'),
    guestWorkMs: mostOf('guests', 'workMs'),
  }
}

function isForGuests({ readOnly, guestBytes, guestWorkMs }: KnownToken): boolean {
  return readOnly === true || (guestBytes ?? guestWorkMs) !== undefined
}

/** 0 means no limit. */
function highest(limits: readonly number[]): number {
  return limits.includes(0) ? 0 : Math.max(...limits)
}
