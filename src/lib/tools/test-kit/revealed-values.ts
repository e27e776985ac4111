/**
 * Notices hidden data in the names of keys. A sender sees the names of all keys that its transaction
 * uses, so an index on a secret shows it to any sender who changes or deletes the row.
 */
import { collectionOf, isDescending, numberIn } from '../../app/machine/keys.js'
import { TIMER_PREFIX } from '../../protocol/machines/timers.js'

/** A word in the name of a key that the sender can have from no other source. */
export interface RevealedValue {
  key: string
  /** The table, the index or the kind of timer. */
  name: string
  word: string
}

/** A shorter word is too likely to be a part of another one by chance. */
const MIN_PART_LENGTH = 4

/**
 * `hidden` and `known` hold the values that the sender cannot and can see. The search compares words
 * and numbers, so it misses a secret that was hashed or rounded on its way into a key.
 */
export function findRevealedValues(keys: readonly string[], hidden: unknown[], known: unknown[]): RevealedValue[] {
  const hiddenWords = wordsIn(hidden)
  const knownWords = wordsIn(known)
  return keys.flatMap((key) => {
    const { name, parts } = partsOf(key)
    return wordsIn(parts)
      .filter((word) => occursIn(hiddenWords, word) && !occursIn(knownWords, word))
      .map((word) => ({ key, name, word }))
  })
}

/** Returns no parts for a key that the application has not named itself. */
export function partsOf(key: string): { name: string; parts: string[] } {
  const parts = key
    .split(':')
    .map((part) => (isDescending(part) ? String(numberIn(part)) : part.replace(/%(25|2a|3a)/g, ' ')))
  if (key.startsWith(TIMER_PREFIX)) return { name: parts[2] ?? '', parts: parts.slice(3) }
  if (key.startsWith('account:')) return { name: 'account', parts: parts.slice(1) }
  const name = collectionOf(key)
  if (name === undefined) return { name: '', parts: [] }
  return { name, parts: parts.filter((part, i) => i > 2 || (i === 1 && part !== 'private' && part !== 'public')) }
}

function wordsIn(value: unknown): string[] {
  if (typeof value === 'object' && value !== null) return Object.values(value).flatMap(wordsIn)
  if (typeof value !== 'string' && typeof value !== 'number') return []
  const text = String(value).normalize().toLowerCase()
  // A number in a key is padded with zeros.
  return (text.match(/[\p{L}\p{N}]+/gu) ?? []).map((word) => word.replace(/^0+(?=\d+$)/, ''))
}

function occursIn(words: readonly string[], word: string): boolean {
  const mayBeCut = word.length >= MIN_PART_LENGTH && !/^\d+$/.test(word)
  return words.some((other) => (mayBeCut ? other.includes(word) : other === word))
}
