/** Explains a transaction that has lacked a key in every attempt (protocol/clients.md, *Finding keys*). */
import { namesUndeclaredKey } from '../../protocol/contract/parsed-messages.js'

/** Returns undefined for any other failure. The reason itself is verified, so it cannot say more. */
export function explainChangingKeys(reason: string, attempts: number): string | undefined {
  if (attempts === 1 || !namesUndeclaredKey(reason)) return undefined
  return `its keys changed in each of ${attempts} attempts, as they do if a key contains the time, or a counter that other senders raise; take such a part of a key from the input, and keep the number in a field`
}
