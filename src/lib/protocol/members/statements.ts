/** The signed statements of which a member's list consists (protocol/members.md, *Lists*). */
import type { Ed25519 } from '../../base/bls/backend.js'
import { concat, type Id } from '../../base/bytes.js'
import {
  bytes,
  type Codec,
  checked,
  type Decoded,
  id,
  nullable,
  object,
  rejectValue,
  tagged,
  text,
  toCbor,
  uint,
} from '../../base/codec.js'
import { MusigError, unreachable } from '../../base/errors.js'
import { sha256Id, statementDigest } from '../../base/hash.js'
import { type Entry, entryId, entryNameCodec, isToken, peerCodec, tokenCodec } from './entries.js'

export const LIST_LIMITS = {
  /** The tokens and peers of one list, including those that were removed. */
  entries: 4096,
  statementBytes: 1024,
  /** The statements in one request. */
  statementsPerRequest: 256,
} as const

/** The keys of a signer, or of the one that is to replace it. */
export interface Author {
  publicKey: Uint8Array
  linkKey: Uint8Array
}

const address = (scheme: string): Codec<string> =>
  checked(text(200, 1), (typed, path) => {
    if (!typed.startsWith(`${scheme}://`) || !URL.canParse(typed) || new URL(typed).origin !== typed)
      rejectValue(path, `not of the form ${scheme}://HOST:PORT`)
  })

/** `api` is null if the signer serves no other machine. */
export const addressFields = { link: address('wss'), api: nullable(address('https')) }

const contentCodec = tagged({
  token: object({ token: tokenCodec }),
  peer: object({ peer: peerCodec }),
  /** Ends the author's own entry with this id, for ever. */
  removal: object({ id, name: entryNameCodec }),
  addresses: object({ counter: uint(), ...addressFields }),
  /** Asks the signers to keep the list of this key, which is about to replace the author's. */
  successor: object({ counter: uint(), publicKey: bytes(48), linkKey: bytes(32) }),
  /** The author's signer ignores its access file, for ever. */
  'no-file': object({}),
})

export const statementCodec = object({ content: contentCodec, signature: bytes(64) })

export type Content = Decoded<typeof contentCodec>
export type ContentOf<T extends Content['type']> = Extract<Content, { type: T }>
export type Statement = Decoded<typeof statementCodec>

/** Both keys name a list, so that nobody can occupy the list of a future signer with one of its keys. */
export function listIdOf({ publicKey, linkKey }: Author): Id {
  return sha256Id(concat(publicKey, linkKey))
}

export const additionOf = (entry: Entry): Content =>
  isToken(entry) ? { type: 'token', token: entry } : { type: 'peer', peer: entry }

export const removalOf = (entry: Entry): Content => ({ type: 'removal', id: entryId(entry), name: entry.name })

/** A list holds one statement for each subject. */
export function subjectOf(content: Content): string {
  switch (content.type) {
    case 'token':
      return entryId(content.token)
    case 'peer':
      return entryId(content.peer)
    case 'removal':
      return content.id
    case 'addresses':
    case 'successor':
    case 'no-file':
      return content.type
    default:
      return unreachable(content)
  }
}

/** Of two statements with one subject, that with the higher rank counts. */
export function rankOf(content: Content): number {
  return 'counter' in content ? content.counter : Number(content.type === 'removal')
}

/** Returns what the author signs, or undefined if the content is too large. */
function digestToSign(clusterId: Id, { publicKey }: Author, content: Content): Uint8Array | undefined {
  const encoded = toCbor(contentCodec, content)
  if (encoded.length > LIST_LIMITS.statementBytes) return undefined
  return statementDigest('musig/v1/member', clusterId, concat(publicKey, encoded))
}

/** Throws `BAD_INPUT` if the content is too large. */
export function signStatement(
  ed25519: Ed25519,
  clusterId: Id,
  author: Author & { linkSecretKey: Uint8Array },
  content: Content,
): Statement {
  const digest = digestToSign(clusterId, author, content)
  if (digest) return { content, signature: ed25519.sign(author.linkSecretKey, digest) }
  throw new MusigError(
    'BAD_INPUT',
    `an entry of a list can have at most ${LIST_LIMITS.statementBytes} bytes; give the token fewer or shorter origins`,
  )
}

export function isSignedBy(ed25519: Ed25519, clusterId: Id, author: Author, statement: Statement): boolean {
  const digest = digestToSign(clusterId, author, statement.content)
  return digest !== undefined && ed25519.verify(author.linkKey, digest, statement.signature)
}
