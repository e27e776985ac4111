/** The operations that a company's server sends for its store. */
import { fail, read, runningCall, write } from '../call.js'
import { issuerKey } from '../keys.js'
import { anyKey, type Operation } from '../operations.js'
import { abandon } from './holds.js'
import { type Change, changesPrefix, holderPrefix, REGISTER_OPERATION, storeKey } from './records.js'
import { isSealed } from './references.js'
import { listOf } from './sealing.js'

export function holderOperations(): Record<string, Operation> {
  return {
    // An issuer asks for this grant itself, so that an existing cluster needs no migration for it.
    [REGISTER_OPERATION]: byHolder((issuer, { store, replaces }, sender) => {
      runningCall().state.grant(sender, holderPrefix(issuer), { prefix: true })
      const known = read<string>(storeKey(issuer))
      if (known !== undefined && !listOf(replaces).includes(known)) return known
      write(storeKey(issuer), String(store))
      return String(store)
    }),
    'sealed.confirm': byHolder((issuer, { versions }) => {
      for (const [name, version] of Object.entries(Object(versions))) {
        const key = changesPrefix(issuer) + name
        // The server has not seen a change that came after its read.
        if (read<Change>(key)?.version === version) write(key, null)
      }
    }),
    'sealed.abandon': byHolder((issuer, { values }) => {
      for (const sealed of listOf(values).filter(isSealed)) abandon(issuer, sealed)
    }),
  }
}

function byHolder(handler: (issuer: string, input: Record<string, unknown>, sender: string) => unknown): Operation {
  return anyKey(
    (input) => input,
    ({ sender }, input) => {
      const issuer = String(input['issuer'])
      if (read(issuerKey(issuer)) !== sender) fail('NOT_ISSUER', `this is not the key of the issuer ${issuer}`)
      return handler(issuer, input, sender)
    },
  )
}
