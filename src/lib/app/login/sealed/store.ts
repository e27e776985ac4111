/** Where a company keeps its sealed values and pseudonyms. A store records no rights, and encrypts nothing. */

import type { Envelope } from '../../client/sealed/sealer.js'
import type { Owner, Sealed } from '../../machine/sealed/references.js'

/** Whose store this is. `id` is random. */
export type StoreLabel = { clusterId: string; issuer: string; id: string }

/** The length of an envelope, and as much of it as `HEAD_BYTES` allows. */
export type Head = { bytes: number; start: Uint8Array }

export const HEAD_BYTES = 4096
/** A transfer has about this much of a value in memory. */
export const CHUNK_BYTES = 256 * 1024
/** A value counts as at least this large, or tiny ones could use up a disk's files. */
export const MIN_CHARGED_BYTES = 4096
/** An upload that has not advanced for this long was left by a crash. */
export const ABANDONED_UPLOAD_MS = 3_600_000

/**
 * What `folderStore` and `postgresStore` return. Its methods are for the library alone, and bypass the
 * rules of access. Each change is durable before it resolves.
 */
export interface SealedStore {
  /** Creates the store with this label if it is new, and returns the label that it has. */
  open(label: StoreLabel): Promise<StoreLabel>
  relabel(label: StoreLabel): Promise<void>
  /** Adds or replaces a value. It stores nothing if `chunks` throws. */
  put(sealed: Sealed, chunks: Envelope['chunks']): Promise<void>
  heads(values: readonly Sealed[]): Promise<Map<Sealed, Head>>
  /** Returns the next part of a value, which is empty if the value is gone. */
  read(sealed: Sealed, offset: number): Promise<Uint8Array>
  delete(sealed: Sealed): Promise<void>
  /** Deletes all values of an owner, with its unfinished uploads and its pseudonym. */
  erase(owner: Owner): Promise<void>
  /** Returns the bytes that are charged to an owner, or for an issuer's name to all of its owners. */
  usage(ownerOrIssuer: string): Promise<number>
  /** Returns all who have a value, an unfinished upload or a pseudonym. */
  owners(): Promise<Owner[]>
  valuesOf(owner: Owner): Promise<{ sealed: Sealed; storedAtMs: number }[]>
  /** Returns the account of a person's digest, which becomes `proposed` if there is none. */
  link(person: string, proposed: Owner): Promise<Owner>
  removeAbandonedUploads(): Promise<void>
  /** Returns those of the accounts to which a person is linked. Without it, an account with a value counts as linked. */
  linkedAmong?(accounts: readonly Owner[]): Promise<Owner[]>
  /**
   * Throws unless the store accepts a write, of which it keeps nothing. Returns a text that changes when
   * the store may have lost writes, as in a failover. Without it, the server puts and deletes a value.
   */
  probe?(): Promise<string>
}
