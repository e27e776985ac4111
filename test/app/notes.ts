/**
 * An application that uses all of the library. The tests bundle it in several variants: version 2
 * converts the rows and adds an index, which version 3 removes.
 */
import * as z from 'zod/mini'
import {
  type Account,
  addToGroup,
  anyKey,
  defineApp,
  fail,
  type Group,
  isAccount,
  isInGroup,
  removeFromGroup,
  setIssuer,
  signedIn,
  table,
  timer,
} from '../../src/app.js'

declare const VERSION: number
/** Changes an index through a function that it calls. */
declare const HAS_OTHER_SLUGS: boolean

export type Note = { scope: Account | Group; id: string; slug: string; tags: string[]; rank: number; stars: number }

const slugKey = (slug: string) => (HAS_OTHER_SLUGS ? slug.toUpperCase() : slug)

const admins = table('admin', (_: { publicKey: string }) => ['private'])
const counters = table('counter', (counter: { name: string; value: number }) => ['private', counter.name])
const lockers = table('locker', (locker: { id: string; pin: number }) => ['private', locker.id]).index(
  'byPin',
  ['id', 'pin'],
  ({ pin }) => [['private', pin]],
)
const untagged = table('note', (note: Note) => [note.scope, note.id])
  .index('bySlug', ['slug', 'id'], ({ slug }) => (slug ? [['private', slugKey(slug)]] : []))
  .index('byRank', ['scope', 'id', 'rank'], ({ scope, id, rank }) => [[scope, rank, id]])
const tagged = () =>
  untagged.index('byTag', ['scope', 'id', 'tags'], ({ scope, id, tags }) => tags.map((tag) => [scope, tag, id]))
const notes = (VERSION === 2 ? tagged() : untagged) as ReturnType<typeof tagged>
if (VERSION >= 2) notes.migrate(2, (old) => (old.id === 'obsolete' ? null : { ...old, stars: old.stars + 100 }))

const text = z.string()
const account = z.custom<Account>(isAccount)
const team = (name: string): Group => `team/${name}`

function scopeOf(owner: Account, name: string | undefined): Account | Group {
  if (name === undefined) return owner
  return isInGroup(owner, team(name)) ? team(name) : fail('FORBIDDEN', 'this is not your team', 'team')
}

/** Moves an index entry, reads a row that `promote` does not, and repeats. */
const promotion = timer('promotion', ({ atMs }, owner: Account, id: string): void => {
  const note = notes.get(owner, id) ?? fail('NO_NOTE', 'the note is gone')
  notes.put({ ...note, stars: note.stars + 1, rank: note.rank + 1000 })
  counters.put({ name: 'promotions', value: (counters.get('private', 'promotions')?.value ?? 0) + 1 })
  if (note.stars < 2) promotion.set(atMs + 1000, owner, id)
})
const invitation = timer('invitation', (_, guest: Account) => addToGroup(guest, team('authors')))
const greedy = timer('greedy', () => {
  for (let i = 0; !counters.get('private', `${i}`); i++);
})
const copiedNow = Date.now
/** Each firing makes the next one need another key. */
timer('restless', () => {
  counters.get('private', 'large')
  counters.put({ name: `at ${Date.now()} ${new Date().toISOString()} ${Date()}`, value: 1 })
  counters.put({ name: `copied ${copiedNow()}`, value: 1 })
})

/** A Standard Schema of another make, whose paths have objects as their steps. */
const pair = {
  '~standard': {
    types: undefined as { input: { left: string }; output: { left: string } } | undefined,
    validate: (input: unknown) =>
      typeof Object(input).left === 'string'
        ? { value: input }
        : { issues: [{ message: 'no text', path: [{ key: 'left: "x"' }, { key: 0 }] }] },
  },
}

const app = defineApp({
  dataVersion: VERSION,
  tables: [notes, counters],
  operations: {
    whoAmI: signedIn(z.strictObject({}), (context) => context.account),
    pair: signedIn(pair, (_, { left }) => left),
    double: anyKey(
      ({ number }) => {
        if (typeof number !== 'number') throw new Error('give a number')
        return { number }
      },
      (_, { number }) => 2 * number,
    ),
    join: signedIn(z.object({ team: text }), (context, input) => addToGroup(context.account, team(input.team))),
    leave: signedIn(z.object({ team: text }), (context, input) => removeFromGroup(context.account, team(input.team))),
    invite: signedIn(z.object({ account, group: text }), (_, input) => addToGroup(input.account, input.group as Group)),
    write: signedIn(
      z.object({
        id: text,
        team: z.optional(text),
        slug: z._default(text, ''),
        tags: z._default(z.array(text), []),
        rank: z._default(z.int(), 0),
      }),
      (context, { team: name, ...note }) => notes.put({ ...note, scope: scopeOf(context.account, name), stars: 0 }),
    ),
    rename: signedIn(z.object({ id: text, slug: text }), (context, { id, slug }) => {
      const note = notes.get(context.account, id) ?? fail('NO_NOTE', 'there is no such note')
      note.slug = slug
      try {
        notes.put(note)
      } catch {
        // The failure must count although it is caught.
      }
    }),
    erase: signedIn(z.object({ id: text }), (context, { id }) => notes.delete(context.account, id)),
    lookUp: signedIn(z.object({ slug: text }), (_, { slug }) => notes.find('note.bySlug', 'private', slug)?.id ?? null),
    promote: signedIn(z.object({ id: text }), (context, { id }) => {
      if (notes.get(context.account, id)) promotion.set(context.timeMs + 1000, context.account, id)
    }),
    demote: signedIn(z.object({ id: text }), (context, { id }) => {
      promotion.set(context.timeMs, context.account, id)
      promotion.cancel(context.account, id)
    }),
    inviteLater: signedIn(z.object({}), (context) => invitation.set(context.timeMs + 1000, context.account)),
    startGreedy: signedIn(z.object({}), ({ timeMs }) => greedy.set(timeMs + 1000)),
    openLocker: signedIn(z.object({ id: text }), (_, { id }) => lockers.get('private', id) !== undefined),
    clearLocker: signedIn(z.object({ id: text }), (_, { id }) => lockers.delete('private', id)),
    setIssuer: anyKey(z.object({ name: text, publicKey: z.nullable(text) }), ({ sender }, { name, publicKey }) => {
      if (admins.get('private')?.publicKey !== sender) fail('FORBIDDEN', 'only the administrator may set an issuer')
      setIssuer(name, publicKey)
    }),
  },
})

export type Notes = typeof app
export const { apply, onTimer, keysOf, query, migrate, dataVersion } = app
