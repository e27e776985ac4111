/**
 * Lists the forgeries: the attack strategies in which a signer follows the protocol, but lies to
 * its clients. They exist only on real processes, and `node/signer/forgery/` implements them.
 */
import { MusigError } from '../../base/errors.js'
import { ATTACK_NAMES, type AttackName } from './attack-catalog.js'

/** A one-line description of each forgery, by the name that users type. */
export const FORGERY_DESCRIPTIONS = {
  'forge-receipt': 'reports executed transactions with a false receipt',
  'swap-receipt': 'responds with the true result and the valid proof of another transaction',
  'false-rejection': 'reports transactions as rejected, although it has them executed',
  'forge-value': 'responds to reads with a false value',
  'stale-value': 'repeats its first response to each read, with the valid proof of that old value',
  'invent-transaction': 'sends subscribers transactions that nobody submitted',
  'forge-cursor': 'issues cursors and session tokens that no node can ever reach',
  'long-session-token': 'issues long session tokens, of which eight together exceed the size of a request',
} as const

/** The name of a forgery. */
export type ForgeryName = keyof typeof FORGERY_DESCRIPTIONS

/** The names of all forgeries. */
export const FORGERY_NAMES = Object.keys(FORGERY_DESCRIPTIONS) as readonly ForgeryName[]

/** The names of all attack strategies that a signer process can follow. */
export const PROCESS_ATTACK_NAMES: readonly (AttackName | ForgeryName)[] = [...ATTACK_NAMES, ...FORGERY_NAMES]

/** Whether an attack strategy is a forgery. */
export function isForgery(name: string): name is ForgeryName {
  return Object.hasOwn(FORGERY_DESCRIPTIONS, name)
}

/** Validates the attack strategy of a process. Throws `BAD_INPUT` with the list of valid names. */
export function parseProcessAttackName(name: string): AttackName | ForgeryName {
  const known = PROCESS_ATTACK_NAMES.find((strategy) => strategy === name)
  if (known === undefined)
    throw new MusigError(
      'BAD_INPUT',
      `unknown attack strategy “${name}”; choose one of ${PROCESS_ATTACK_NAMES.join(', ')}`,
    )
  return known
}
