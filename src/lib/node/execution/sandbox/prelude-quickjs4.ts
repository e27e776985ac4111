/** What the prelude of `quickjs4` adds to that of `quickjs3`. It must never change. */

export const GRANT_REQUEST = { grant: 23, revoke: 24 }
export const MIGRATE_TIMER_ENTRY = 12

export const GRANT_METHODS = `
const askGrant = (request) => (reader, path, options) =>
  ask(request, typeof reader === 'string' ? String(reader) : reader instanceof Uint8Array ? reader : null, stored([path ?? null, options ?? null]))
const grants = { grant: askGrant(${GRANT_REQUEST.grant}), revoke: askGrant(${GRANT_REQUEST.revoke}) }
Object.assign(state, grants)`

/** The host sees only an object's own enumerable fields, but `ok` and `result` may be inherited. */
export const RECEIPT_FIELDS = `
{
  const outcomeOfOwnFields = outcome
  outcome = (receipt) => outcomeOfOwnFields(receipt?.ok !== true || receipt.toJSON || receipt.then ? receipt : { ok: true, result: receipt.result })
}`

export const MIGRATE_TIMER_CASE = `
      case ${MIGRATE_TIMER_ENTRY}:
        input = synchronous(application.migrateTimer(parse(input)))
        return input === undefined ? input : stored(input)`
