/**
 * The formats of timers (protocol/timers.md). A timer is a stored value under a reserved key, and a
 * *firing* is the transaction that asks for it to take effect.
 */
import { compareText, equalBytes, shorten, utf8 } from '../../base/bytes.js'
import type { Json } from '../../base/canonical-json.js'
import { present } from '../../base/errors.js'
import { parseExactly } from '../../base/json-depth.js'
import { EPOCH_KEY } from '../model/dependency-keys.js'
import { LIMITS } from '../model/protocol-limits.js'
import type { Transaction } from '../model/transaction.js'
import type { StoredValue, Timer } from './keyed-state-machine.js'
import { exceedsBytes, isDependencyKey, toStoredText } from './stored-values.js'

export const TIMER_PREFIX = 'musig:timer:'
export const TIMER_LIMITS = {
  nameBytes: LIMITS.keyBytes - TIMER_PREFIX.length,
  keys: LIMITS.keysPerTransaction - 1,
  valueBytes: 4096,
}

const FIRING_FIELD = 'musig:timer'
const FIRING_START = utf8(`{"${FIRING_FIELD}":`)

export function isTimerKey(key: string): boolean {
  return key.startsWith(TIMER_PREFIX)
}

/** Returns the key of the timer with this name. Throws a `TypeError` if the name is invalid. */
export function timerKey(name: unknown): string {
  if (typeof name === 'string' && name !== '' && isDependencyKey(TIMER_PREFIX + name)) return TIMER_PREFIX + name
  const given = typeof name === 'string' ? `, not “${shorten(name)}”` : ''
  throw new TypeError(`the name of a timer must be a string of 1 to ${TIMER_LIMITS.nameBytes} bytes in NFC${given}`)
}

/**
 * Validates the settings of a timer, and fills in their defaults. Throws a `TypeError`. The
 * application can catch that and put it into a receipt, so the messages must never change.
 */
export function toTimer(name: string, settings: Json): Timer {
  const ownKey = timerKey(name)
  const invalid = (rule: string, part: unknown) =>
    new TypeError(`the timer “${name}” is invalid: ${rule}, not ${shorten(JSON.stringify(part) ?? 'undefined')}`)
  if (typeof settings !== 'object' || settings === null || Array.isArray(settings))
    throw invalid('it must have the form { atMs, deps, value }', settings)
  // Ignoring `name` allows `setTimer(timer.name, { ...timer, atMs })`.
  const { atMs, deps = [], value = null, name: _, ...others } = settings as Record<string, Json | undefined>
  const [unknownField] = Object.keys(others)
  if (unknownField !== undefined) throw invalid('its fields are atMs, deps and value', unknownField)
  if (typeof atMs !== 'number' || !Number.isSafeInteger(atMs) || atMs < 0)
    throw invalid('atMs must be a whole number of milliseconds since 1970', atMs)
  if (!Array.isArray(deps)) throw invalid('deps must be a list of keys', deps)
  const keys = new Set<string>()
  for (const key of deps) {
    // Signers put these keys into a batch, which no other signer could decode with an invalid one.
    if (!isDependencyKey(key) || key === EPOCH_KEY)
      throw invalid(`each key must have 1 to ${LIMITS.keyBytes} bytes in NFC, and differ from ${EPOCH_KEY}`, key)
    if (key !== ownKey) keys.add(key)
  }
  if (keys.size > TIMER_LIMITS.keys) throw invalid(`deps can have at most ${TIMER_LIMITS.keys} keys`, keys.size)
  if (exceedsBytes(toStoredText(value), TIMER_LIMITS.valueBytes))
    throw new TypeError(
      `the value of the timer “${name}” has more than ${TIMER_LIMITS.valueBytes} bytes; store the data under one of its keys`,
    )
  return { name, atMs, deps: [...keys].sort(compareText), value }
}

/** Throws a `TypeError` if an entry has a timer's key, but is not a valid timer. */
export function requireTimerIn(key: string, text: StoredValue): Timer | undefined {
  if (text === undefined || !isTimerKey(key)) return undefined
  return toTimer(key.slice(TIMER_PREFIX.length), parseExactly(text))
}

/** Returns the timer in an entry. A version without timers may have left anything under its key. */
export function timerIn(key: string, text: StoredValue): Timer | undefined {
  try {
    return requireTimerIn(key, text)
  } catch (error) {
    if (error instanceof TypeError) return undefined
    throw error
  }
}

/** Returns a transaction that fires a timer. The nonce has 1 to 32 bytes. */
export function firingOf({ name, deps }: Timer, nonce: Uint8Array, expiry: number | null): Transaction {
  const keys = [TIMER_PREFIX + name, ...deps].sort(compareText)
  return { deps: keys, payload: firingPayloadOf(name), client: null, nonce, expiry, signature: null }
}

/** Returns the key of the timer that a firing names, if it declares that key. */
export function firedKeyOf({ deps, payload }: Transaction): string | undefined {
  return deps.find((key) => isTimerKey(key) && equalBytes(payload, firingPayloadOf(key.slice(TIMER_PREFIX.length))))
}

/** Returns the name of the timer that a valid firing names. */
export function firedNameOf(firing: Transaction): string {
  return present(firedKeyOf(firing), 'the key of a fired timer').slice(TIMER_PREFIX.length)
}

function firingPayloadOf(name: string): Uint8Array {
  return utf8(JSON.stringify({ [FIRING_FIELD]: name }))
}

/**
 * Whether a transaction claims to be a firing. Only its execution shows whether it is a valid one.
 */
export function isFiring({ payload }: Pick<Transaction, 'payload'>): boolean {
  return FIRING_START.every((byte, i) => payload[i] === byte)
}
