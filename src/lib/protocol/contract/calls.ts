/**
 * The messages with which many calls share one WebSocket (api.md, *Calls over a
 * WebSocket*). A call is one request with its response. The client numbers its calls from 1 upwards.
 *
 * The client sends:
 * - `hello`, first and only once. The node's reply shows that both directions work.
 * - `ID METHOD TARGET TYPE CREDENTIAL`, a line end, and the body. `TYPE` is a key of `BODY_TYPES`.
 *   A credential also applies to all later calls, so it is empty unless it has changed.
 * - `ID cancel`, if it no longer needs the response.
 * - `next`, after each piece that it has received.
 *
 * The node sends `ID KIND REACHED TEXT`, where `REACHED` is the value of the header `Musig-Reached`,
 * or empty. Every call ends with exactly one HTTP status, `end` or `lost`, even if it was cancelled.
 */
import { CBOR_TYPE } from './api-constants.js'

export const CALLS_PATH = '/api/calls'

export const CALL_LIMITS = {
  /** The most calls on one socket that the node has not ended yet. */
  open: 80,
  /** The largest message in either direction. A larger request needs HTTP. */
  messageBytes: 64 * 1024,
  /** The longest credential. Each later call has it read again, however short that call is. */
  credentialBytes: 1024,
  /** This much of each response is sent at once, and the rest in pieces. */
  immediateBytes: 16 * 1024,
  pieceBytes: 32 * 1024,
  /** The most pieces that are in flight on one socket, and so can delay another response. */
  unconfirmedPieces: 8,
} as const

export const HELLO = 'hello'
export const CANCEL = 'cancel'
export const NEXT_PIECE = 'next'
/** The id of the reply to `hello`. */
export const HELLO_ID = 0

/** The content type of a request, by its name in a message. */
export const BODY_TYPES = { none: undefined, json: 'application/json', cbor: CBOR_TYPE } as const
export type BodyType = keyof typeof BODY_TYPES

/**
 * - An HTTP status: the text is the whole response.
 * - `part`: the text is one part of a streamed response, which `end` completes.
 * - `piece`: the text is to be put before that of the call's next message.
 * - `headers`: the text is a JSON object with the headers of this and all later responses.
 * - `lost`: the call ends as if its connection had been closed.
 */
export type ReplyKind = `${number}` | 'part' | 'end' | 'piece' | 'headers' | 'lost'

/** The line before the body of a request. */
export interface CallHead {
  id: number
  method: 'GET' | 'POST'
  target: string
  type: BodyType
  credential: string
}

/** A message of the node. */
export interface CallReply {
  id: number
  kind: ReplyKind
  reached: string
  text: string
}

const HEAD = /^([1-9]\d{0,14}) (GET|POST) (\/[!-~]*) (none|json|cbor) ([!-~]*)$/
const CANCELLATION = /^([1-9]\d{0,14}) cancel$/
const REPLY = /^(\d{1,15}) (\d{3}|part|end|piece|headers|lost) (\S*) /

export function formatCallHead({ id, method, target, type, credential }: CallHead): string {
  return `${id} ${method} ${target} ${type} ${credential}\n`
}

/** `line` has no line end. Returns undefined if it is malformed. */
export function readCallHead(line: string): CallHead | undefined {
  const [, id, method, target = '', type, credential = ''] = HEAD.exec(line) ?? []
  if (id === undefined) return undefined
  return { id: Number(id), method: method as CallHead['method'], target, type: type as BodyType, credential }
}

/** Returns the id of the call that a message cancels, or undefined for any other message. */
export function readCancellation(message: string): number | undefined {
  const id = CANCELLATION.exec(message)?.[1]
  return id === undefined ? undefined : Number(id)
}

export function formatReply({ id, kind, reached, text }: CallReply): string {
  return `${id} ${kind} ${reached} ${text}`
}

/** Returns undefined if the message is malformed. */
export function readReply(message: string): CallReply | undefined {
  const [start, id, kind, reached = ''] = REPLY.exec(message) ?? []
  if (start === undefined) return undefined
  return { id: Number(id), kind: kind as ReplyKind, reached, text: message.slice(start.length) }
}

/** Whether a message of this kind is the last one of its call. */
export function endsCall(kind: ReplyKind): boolean {
  return kind !== 'part' && kind !== 'piece' && kind !== 'headers'
}
