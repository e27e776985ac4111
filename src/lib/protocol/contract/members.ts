/** What a signer reports about the members' lists (protocol/members.md). */

/** The response to `GET /api/members`. */
export interface MembersResponse {
  /** The digest of each list that the signer keeps, by the list's id. */
  digests: Record<string, string>
  /** The tokens and peers that the signer's access file adds, in the format of that file. */
  file: unknown
  /** When each token or peer was last used at this signer, in Unix milliseconds, by its digest or key. */
  lastUseMs: Record<string, number>
  /** Since when the signer has recorded that, in Unix milliseconds. */
  recordedSinceMs: number
}

/** One member's list, or a part of it. */
export interface MemberListDocument {
  /** The [signed statements](spec/protocol/members.md#lists). */
  statements: unknown[]
}

/** The response to `GET /api/addresses`. */
export interface AddressesResponse {
  /** The signer's epoch. */
  epoch: number
  /** Each signer's [statement of its addresses](spec/protocol/members.md#addresses), by the id of its list. */
  statements: Record<string, unknown>
}
