/** The tokens and peers that access files and members' lists admit (protocol/members.md). */
import { type Id, toHex } from '../../base/bytes.js'
import {
  bool,
  bytes,
  checked,
  type Decoded,
  id,
  list,
  object,
  oneOf,
  rejectValue,
  text,
  uint,
} from '../../base/codec.js'

/**
 * The roles of a token: read only, also submit transactions, do everything, or act as one client key
 * and read what the application has granted to it.
 */
export const ROLES = ['read', 'submit', 'operate', 'user'] as const
export type Role = (typeof ROLES)[number]

/** The limits of an access file, and of each token. */
export const ACCESS_LIMITS = {
  tokens: 1024,
  peers: 1024,
  originsPerToken: 16,
  /** The highest rate limit that a token can have, in requests per second. */
  perSecond: 1_000_000,
  quota: 1_000_000_000,
} as const

/** Codec for the origin of a web page as a browser sends it, such as `https://app.example`. */
const origin = checked(text(300, 1), (typed, path) => {
  const isOrigin = /^https?:/.test(typed) && URL.canParse(typed) && new URL(typed).origin === typed
  if (!isOrigin)
    rejectValue(path, `“${typed}” is not a valid origin; give a scheme and a host, such as https://app.example`)
})

const MAX_NAME_BYTES = 64
export const entryNameCodec = text(MAX_NAME_BYTES, 1)

export const tokenCodec = object(
  { name: entryNameCodec, role: oneOf(ROLES), sha256: bytes(32) },
  {
    /** The origins of the web pages that may use the token. If absent, no web page may use it. */
    origins: list(origin, ACCESS_LIMITS.originsPerToken),
    /** The token's rate limit at each signer, in requests per second. Absent or 0 means no limit. */
    perSecond: uint(ACCESS_LIMITS.perSecond),
    readOnly: bool,
    /** The quotas of users, per second at each signer (`admission/quotas.ts`). 0 means no limit. */
    accountBytes: uint(ACCESS_LIMITS.quota),
    accountWorkMs: uint(ACCESS_LIMITS.quota),
    guestBytes: uint(ACCESS_LIMITS.quota),
    guestWorkMs: uint(ACCESS_LIMITS.quota),
  },
)
export const peerCodec = object({ name: entryNameCodec, key: id })

/** The digest of a token, and what its holder may do. */
export type KnownToken = Decoded<typeof tokenCodec>
export type KnownPeer = Decoded<typeof peerCodec>
export type Entry = KnownToken | KnownPeer

/** The content of an access file. A name belongs to one token or one peer. */
export interface Access {
  tokens: KnownToken[]
  peers: KnownPeer[]
}

export const isToken = (entry: Entry): entry is KnownToken => 'sha256' in entry

/** Identifies what an entry admits: the digest of its token, or the key of its peer. */
export function entryId(entry: Entry): Id {
  return isToken(entry) ? toHex(entry.sha256) : entry.key
}

/** The name of one of the two tokens that `musig deploy` gives to the operator of a signer. */
export function ownTokenName(kind: 'operator' | 'customers', signer: { name: string; publicKey: Uint8Array }): string {
  const wanted = `${kind}-${signer.name}`
  const fits = new TextEncoder().encode(wanted).length <= MAX_NAME_BYTES
  return fits ? wanted : `${kind}-${toHex(signer.publicKey).slice(0, 12)}`
}

export function ownTokenNames(signer: { name: string; publicKey: Uint8Array }): string[] {
  return [ownTokenName('operator', signer), ownTokenName('customers', signer)]
}
