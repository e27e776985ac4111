/**
 * What a person does to a run, and how an address writes it. A run is its settings and seed with
 * these acts: the same ones at the same moments give the same run.
 */
import { MusigError } from '../base/errors.js'
import { type LieName, lieNamed } from '../byzantine/lies.js'

/** What is done. A signer that is told to lie does so for the rest of the run. */
export type Deed =
  | { type: 'submit'; signer: number; keys: readonly string[]; text: string }
  | { type: 'kill'; signer: number }
  | { type: 'start'; signer: number }
  /** Cuts every link between these signers and all others. */
  | { type: 'part'; group: readonly number[] }
  /** Ends all cuts. */
  | { type: 'heal' }
  | { type: 'lie'; signer: number; lie: LieName }

/** A deed and its moment, in virtual milliseconds. */
export type Act = Deed & { readonly atMs: number }

/** The grid of moments at which something can be done, so that an address has them exactly. */
export const MOMENT_MS = 1 / 8
const MAX_ACTS = 1000
const MAX_KEYS = 8
const MAX_TEXT = 200
const MAX_MS = 86_400_000

/** Acts as text: `12.5/kill/3;20/submit/0/alice,bob/hello`. */
export function actsText(acts: readonly Act[]): string {
  return acts.map((act) => [act.atMs, act.type, ...fieldsOf(act)].join('/')).join(';')
}

function fieldsOf(act: Act): (string | number)[] {
  switch (act.type) {
    case 'submit':
      return [act.signer, act.keys.map(encodeURIComponent).join(','), encodeURIComponent(act.text)]
    case 'part':
      return [act.group.join(',')]
    case 'lie':
      return [act.signer, act.lie]
    case 'heal':
      return []
    default:
      return [act.signer]
  }
}

/** Reads acts from their text. `n`: the number of signers. Errors: `BAD_INPUT`. */
export function readActs(text: string, n: number): Act[] {
  const parts = text.split(';').filter((part) => part !== '')
  if (parts.length > MAX_ACTS) refuse(`${parts.length} acts are more than ${MAX_ACTS}`)
  const acts = parts.map((part) => readAct(part, n))
  acts.forEach((act, i) => {
    if (act.atMs < (acts[i - 1]?.atMs ?? 0)) refuse(`“${parts[i]}” comes after a later one`)
  })
  return acts
}

function readAct(part: string, n: number): Act {
  const [at = '', type, first = '', second = '', third = ''] = part.split('/')
  const atMs = Number(at)
  if (at === '' || !(atMs >= 0 && atMs <= MAX_MS) || atMs % MOMENT_MS !== 0)
    refuse(`“${part}” does not begin with a time in steps of ${MOMENT_MS} ms`)
  const signerIn = (typed: string): number => {
    if (!/^\d{1,4}$/.test(typed) || Number(typed) >= n) refuse(`“${part}” names no signer from 0 to ${n - 1}`)
    return Number(typed)
  }
  switch (type) {
    case 'submit':
      return { atMs, ...checkedSubmission(signerIn(first), second.split(',').map(decoded), decoded(third)) }
    case 'kill':
    case 'start':
      return { atMs, type, signer: signerIn(first) }
    case 'part':
      return { atMs, type, group: [...new Set(first.split(',').map(signerIn))] }
    case 'heal':
      return { atMs, type }
    case 'lie':
      return { atMs, type, signer: signerIn(first), lie: lieNamed(second) }
    default:
      return refuse(`“${part}” is nothing that can be done`)
  }
}

/** A transaction as a person gives it, within its limits. Errors: `BAD_INPUT`. */
export function checkedSubmission(signer: number, typed: readonly string[], text: string): Deed {
  const keys = [...new Set(typed.map((key) => key.trim()).filter((key) => key !== ''))]
  if (keys.length === 0) refuse('a transaction needs a key, such as alice')
  if (keys.length > MAX_KEYS) refuse(`${keys.length} keys are more than ${MAX_KEYS}`)
  for (const one of [...keys, text]) if (one.length > MAX_TEXT) refuse(`a text has more than ${MAX_TEXT} characters`)
  return { type: 'submit', signer, keys, text }
}

function decoded(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    return refuse(`“${text}” cannot be read`)
  }
}

function refuse(text: string): never {
  throw new MusigError('BAD_INPUT', text)
}
