/** The callers among which a node shares its capacity (reference/limits.md, *Shares of tokens*). */
import { setMaxListeners } from 'node:events'
import type { MusigError } from '../base/errors.js'

export interface Caller {
  /** A stranger has not authenticated. A service has a token whose role is not `user`. */
  readonly type: 'stranger' | 'service' | 'user'
  /** Names its token, and no other. */
  readonly token: string
  /** The share of the member to which the token belongs, if it belongs to one. */
  readonly share?: string | undefined
  /**
   * The groups that it belongs to, from the largest to the smallest. A pool is divided level by
   * level, so a caller who invents many names at one level gains nothing at an earlier one.
   */
  readonly names: readonly string[]
}

/** All tokens of a member divide one share, so that a member gains nothing by listing many. */
export function serviceCaller(token: string, share?: string): Caller {
  return share === undefined
    ? { type: 'service', token, names: [token] }
    : { type: 'service', token, share, names: [share, token] }
}

/** All strangers together count like one token. */
export function strangerAt(address: string | undefined): Caller {
  return { type: 'stranger', token: '(no token)', names: ['(no token)', networkOf(address)] }
}

/** A visitor is the account in a user's ticket, or else the user's address. */
export function userCaller(
  token: string,
  group: 'guests' | 'customers',
  visitor: string,
  publicKey: string,
  share?: string,
): Caller {
  if (share === undefined) return { type: 'user', token, names: [token, group, visitor, publicKey] }
  return { type: 'user', token, share, names: [share, `${token} ${group}`, visitor, publicKey] }
}

/** How many of a user's names identify its visitor. */
export const VISITOR_LEVELS = 3

/** Stands for the node itself, and for all clients of a loopback API. No token has an empty name. */
export const LOCAL_CALLER = serviceCaller('')

/** Divides a caller's share further, so that one kind of its work cannot lock out another. */
export const withPurpose = (caller: Caller, purpose: string): Caller => ({
  ...caller,
  names: [...caller.names, purpose],
})

/** Returns an IPv4 address, or the first half of an IPv6 address, because its owner chooses the rest. */
export function networkOf(address = ''): string {
  if (address.includes('.')) return address.replace(/^.*:/, '')
  const [head = [], tail = []] = address.split('::').map((part) => (part ? part.split(':') : []))
  return [...head, ...Array(8 - head.length - tail.length).fill('0'), ...tail].slice(0, 4).join(':')
}

/** A request or a stream that holds part of a pool. */
export interface Claimant {
  readonly caller: Caller
  /** Ends it, so that what it holds really becomes free. */
  evict(error: MusigError): void
}

/** Says for whom some work is done, and aborts when that caller has left or has been evicted. */
export type CallerSignal = AbortSignal & Claimant

export interface CallerController extends AbortController {
  readonly signal: CallerSignal
}

export function controllerFor(caller: Caller): CallerController {
  const controller = new AbortController()
  const abort = (reason?: unknown) => controller.abort(reason)
  setMaxListeners(0, controller.signal)
  return { signal: Object.assign(controller.signal, { caller, evict: abort }), abort }
}

/** The signal for work that the node does for no single caller. It never aborts. */
export const OWN_WORK: CallerSignal = Object.assign(controllerFor(LOCAL_CALLER).signal, { evict: () => {} })
