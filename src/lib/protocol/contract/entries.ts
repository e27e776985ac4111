/** The request and the response of GET /api/entries. */

/** The default and the largest number of entries in a page. */
export const ENTRIES_PER_PAGE = { usual: 100, max: 1000 }

/** Selects stored entries. The parts of a key are separated by colons, and are counted from 1. */
export interface EntrySelection {
  prefix?: string | undefined
  /** The `next` of the previous page. */
  cursor?: string | undefined
  /** From 1 to 1,000. Default: 100. */
  limit?: number | undefined
  /** Without `equals`, a page has one key for each text in this part, and no values. */
  part?: number | undefined
  /** Selects the keys that have this text as their `part`. */
  equals?: string | undefined
}

/** A page of one node's committed state. Nothing in it is proved. */
export interface EntriesResponse {
  /** The entries, in the order of their keys’ UTF-8 bytes. */
  entries: {
    /** The key. */
    key: string
    /** The stored JSON text. Absent if the request has `part` without `equals`. */
    text?: string
  }[]
  /** The `cursor` for the next page, or null on the last. Even an empty page can have one. */
  next: string | null
}
