/**
 * Defines the actions that a user can apply to a run on the play page, and their encoding in the
 * URL. The same settings, seed and timed actions always give the same run.
 */
import { MusigError } from '../../base/errors.js'
import { type AttackName, parseAttackName } from '../../protocol/attacks/attack-catalog.js'

/**
 * An action on the simulated cluster. A signer that is made Byzantine stays so for the rest of the
 * run.
 */
export type UserAction =
  | { type: 'submit'; signer: number; keys: readonly string[]; text: string }
  | { type: 'kill'; signer: number }
  | { type: 'start'; signer: number }
  /** Cuts every link between these signers and all others. */
  | { type: 'part'; group: readonly number[] }
  /** Restores all cut links. */
  | { type: 'heal' }
  | { type: 'lie'; signer: number; lie: AttackName }

/** A user action with its time, in virtual milliseconds. */
export type TimedAction = UserAction & { readonly atMs: number }

/** Action times are multiples of this many milliseconds, so that a URL represents them exactly. */
export const ACTION_RESOLUTION_MS = 1 / 8
const MAX_ACTIONS = 1000
const MAX_KEYS = 8
const MAX_TEXT = 200
const MAX_MS = 86_400_000

/** Encodes actions for a URL, for example `12.5/kill/3;20/submit/0/alice,bob/hello`. */
export function formatActions(acts: readonly TimedAction[]): string {
  return acts.map((action) => [action.atMs, action.type, ...fieldsOf(action)].join('/')).join(';')
}

function fieldsOf(action: TimedAction): (string | number)[] {
  switch (action.type) {
    case 'submit':
      return [action.signer, action.keys.map(encodeURIComponent).join(','), encodeURIComponent(action.text)]
    case 'part':
      return [action.group.join(',')]
    case 'lie':
      return [action.signer, action.lie]
    case 'heal':
      return []
    default:
      return [action.signer]
  }
}

/**
 * Parses the actions in a URL for a cluster of `n` signers. Throws `BAD_INPUT` if one is invalid.
 */
export function parseActions(text: string, n: number): TimedAction[] {
  const parts = text.split(';').filter((part) => part !== '')
  if (parts.length > MAX_ACTIONS) reject(`the URL has ${parts.length} actions; the maximum is ${MAX_ACTIONS}`)
  const acts = parts.map((part) => parseAction(part, n))
  acts.forEach((action, i) => {
    if (action.atMs < (acts[i - 1]?.atMs ?? 0))
      reject(`the action “${parts[i]}” is earlier than the one before it; list the actions in time order`)
  })
  return acts
}

function parseAction(part: string, n: number): TimedAction {
  const [at = '', type, first = '', second = '', third = ''] = part.split('/')
  const atMs = Number(at)
  if (at === '' || !(atMs >= 0 && atMs <= MAX_MS) || atMs % ACTION_RESOLUTION_MS !== 0)
    reject(`the action “${part}” must start with a time that is a multiple of ${ACTION_RESOLUTION_MS} ms`)
  const parseSigner = (typed: string): number => {
    if (!/^\d{1,4}$/.test(typed) || Number(typed) >= n)
      reject(`the action “${part}” must name a signer from 0 to ${n - 1}`)
    return Number(typed)
  }
  switch (type) {
    case 'submit':
      return { atMs, ...makeSubmitAction(parseSigner(first), second.split(',').map(decoded), decoded(third)) }
    case 'kill':
    case 'start':
      return { atMs, type, signer: parseSigner(first) }
    case 'part':
      return { atMs, type, group: [...new Set(first.split(',').map(parseSigner))] }
    case 'heal':
      return { atMs, type }
    case 'lie':
      return { atMs, type, signer: parseSigner(first), lie: parseAttackName(second) }
    default:
      return reject(`“${part}” is not a known action; use submit, kill, start, part, heal or lie`)
  }
}

/**
 * Builds a submit action from user input. Throws `BAD_INPUT` if the keys or text exceed their
 * limits.
 */
export function makeSubmitAction(signer: number, typed: readonly string[], text: string): UserAction {
  const keys = [...new Set(typed.map((key) => key.trim()).filter((key) => key !== ''))]
  if (keys.length === 0) reject('a transaction needs a key, such as alice')
  if (keys.length > MAX_KEYS) reject(`the transaction has ${keys.length} keys; the maximum is ${MAX_KEYS}`)
  for (const one of [...keys, text])
    if (one.length > MAX_TEXT) reject(`a key or the text of the transaction has more than ${MAX_TEXT} characters`)
  return { type: 'submit', signer, keys, text }
}

function decoded(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    return reject(`“${text}” is not valid URL encoding`)
  }
}

function reject(text: string): never {
  throw new MusigError('BAD_INPUT', text)
}
