/**
 * A keyed state machine: counters that never go below zero. The signers keep the state,
 * which begins with the administrator's public key from initial-values.yaml.
 *
 * The code runs in a sandbox, without Node's modules and globals. It may import other files and
 * packages, which `npm run build` bundles.
 */
import type { Receipt, SandboxState, Transaction } from 'musig-paxos'

/** Raise this number, and export `migrate`, when you change the format of the stored values. */
export const dataVersion = 1

/** Returns why a transaction is invalid, or undefined. `apply` gets only valid transactions. */
export function check(transaction: Transaction): string | undefined {
  try {
    const { op, counter, amount } = parse(transaction)
    if ((op === 'add' || op === 'set') && typeof counter === 'string' && Number.isSafeInteger(amount)) return undefined
  } catch {}
  return 'the payload is not {"op": "add" or "set", "counter": NAME, "amount": INTEGER}'
}

/** Executes a transaction. It can use only the keys that it declares, and a failure changes none. */
export function apply(transaction: Transaction, state: SandboxState): Receipt {
  const { op, counter, amount } = parse(transaction)
  const isAdmin = () => transaction.client !== null && transaction.client.toHex() === state.get('admin')
  if (op === 'set' && !isAdmin()) return { ok: false, reason: 'only the administrator may set a counter' }
  const value = op === 'set' ? amount : Number(state.get(`counter:${counter}`) ?? 0) + amount
  if (value < 0 || !Number.isSafeInteger(value)) return { ok: false, reason: `counter ${counter} would be ${value}` }
  state.set(`counter:${counter}`, value)
  return { ok: true, result: { counter, value } }
}

function parse({ payload }: Transaction): { op: string; counter: string; amount: number } {
  return JSON.parse(new TextDecoder().decode(payload))
}
