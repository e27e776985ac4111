/** The types that clients derive from `typeof app`. They need none of the application's code. */
import type { App } from './define-app.js'
import type { Outcome } from './failures.js'
import type { Key } from './keys.js'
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
