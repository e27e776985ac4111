/** The types that clients derive from `typeof app`. They need none of the application's code. */
import type { App } from './define-app.js'
import type { EventRow } from './event-rows.js'
import type { Outcome } from './failures.js'
import type { Key, KeyPart, ListRange } from './keys.js'
import type { Collection } from './tables.js'

type Operations<A extends App> = NonNullable<A['types']>['operations']
type Collections<A extends App> = NonNullable<A['types']>['collections']
type OperationTypes<A extends App, Name extends OperationName<A>> = NonNullable<Operations<A>[Name]['types']>
type Named<A extends App, Name> = WithName<Collections<A>, Name>
type WithName<C, Name> = C extends Collection ? (Name extends C['name'] ? C : never) : never
type Starts<K> = K extends readonly [...infer Head, unknown]
  ? Readonly<Head> | Starts<Head>
  : K extends readonly unknown[]
    ? number extends K['length']
      ? K
      : never
    : never
type PartAfter<K, Start extends Key> = K extends Key ? K[Start['length']] : never
type LogName<C> = C extends Collection<infer Name, Key, EventRow> ? Name : never

/** The names of an application's operations. */
export type OperationName<A extends App> = keyof Operations<A> & string

/** What a client sends to an operation. */
export type InputOf<A extends App, Name extends OperationName<A>> = OperationTypes<A, Name>['input']

/** What a client gets from an operation. */
export type OutcomeOf<A extends App, Name extends OperationName<A>> = Outcome<OperationTypes<A, Name>['result']>

/** The names of an application's tables, such as `item`, and indexes, such as `item.search`. */
export type CollectionName<A extends App> = Collections<A>['name']

/** A row of a table, or an entry of an index. */
export type RowOf<A extends App, Name extends CollectionName<A>> = Named<A, Name>['row']

/** The whole key of a row or an entry. */
export type KeyOf<A extends App, Name extends CollectionName<A>> = Named<A, Name>['key'] & Key

/** The first parts of a key: at least its scope, and not its last part. */
export type KeyStartOf<A extends App, Name extends CollectionName<A>> = Starts<Named<A, Name>['key']> & Key

/** The range of a list that begins with `Start`. Its `min` and `max` have the type of the next part of the key. */
export type RangeOf<A extends App, Name extends CollectionName<A>, Start extends Key = KeyStartOf<A, Name>> = ListRange<
  PartAfter<Named<A, Name>['key'], Start> & KeyPart
>

/** The names of an application's event logs. */
export type EventLogName<A extends App> = LogName<Collections<A>> & CollectionName<A>

/** An event of a log. */
export type EventOf<A extends App, Name extends EventLogName<A>> =
  RowOf<A, Name> extends EventRow<infer Event> ? Event : never

/** What an operation reads or writes: a row or an index entry, a timer, or a stored key from `Table.keysOf`. */
export type Use<A extends App> =
  | { [Name in CollectionName<A>]: readonly [name: Name, key: KeyOf<A, Name>] }[CollectionName<A>]
  | { timer: string; id: readonly KeyPart[] }
  | string
