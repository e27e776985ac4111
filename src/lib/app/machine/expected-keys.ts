/** Turns the option `uses` into the keys of a transaction (reference/application-library.md, *Naming the rows*). */
import { TIMER_PREFIX } from '../../protocol/machines/timers.js'
import { type Account, appendParts, deviceKey, isAccount, type Key, type KeyPart, storedKey } from './keys.js'
import { idKey } from './payloads.js'

type AnyUse = string | readonly [name: string, key: Key] | { timer: string; id: readonly KeyPart[] }

interface Sender {
  publicKey: string
  /** By default, the first account among the scopes of the rows. */
  account: Account | undefined
}

/** Throws a `TypeError` if a part of a key is invalid. */
export function expectedKeysOf(uses: readonly AnyUse[], id: string | undefined, sender: Sender): string[] {
  const keys = [deviceKey(sender.publicKey), ...uses.map(keyOfUse)]
  if (id === undefined) return keys
  const account = sender.account ?? keys.map((key) => key.split(':')[1]).find(isAccount)
  // A client does not know whether the operation is one for accounts or for any key.
  for (const owner of account ? [account, sender.publicKey] : [sender.publicKey])
    keys.push(idKey(owner, id), TIMER_PREFIX + idKey(owner, id))
  return keys
}

function keyOfUse(use: AnyUse): string {
  if (typeof use === 'string') return use
  return 'timer' in use ? TIMER_PREFIX + appendParts(use.timer, use.id, 0) : storedKey(use[0], use[1])
}
