/**
 * The JSON shapes of responses that carry proofs (api.md, *Proofs*). They are what an honest node
 * sends; a client must not rely on any of their fields before it has verified the proof.
 */
import type { Id } from '../../base/bytes.js'
import type { Proof } from '../results/proof.js'

/** The most keys in one request to `GET /api/values`. */
export const MAX_KEYS_PER_READ = 64

/** A proof of the facts in a response, or the reason why the node has none. */
export interface ProofFields {
  /** With `prove`: the proof, or null if the node could not get one. */
  proof: Proof | null
  /** Present exactly if `proof` is null. The text is for people, and nothing proves it. */
  unproved?: string
}

/** The fields of a batch fact. */
export interface ProvedBatch {
  /** The id of the batch. */
  batchId: Id
  /** The epoch of the batch. */
  epoch: number
  /** The index of its root signer. */
  initiator: number
  /** Its number among the batches of that signer. */
  sequence: number
  /** The number of receipt facts of the batch. */
  receipts: number
}

/**
 * What `prove` adds to a response with executed transactions. The tree numbers the `batches` from
 * 0, and then the executed results in the order of the response.
 */
export interface ReceiptProofFields extends ProofFields {
  /** With `prove`: the batches of the executed results. Empty if `proof` is null. */
  batches: ProvedBatch[]
}

/**
 * With `prove`, the message of a subscription that follows the transactions of each batch. The
 * tree numbers the batch 0, then these transactions, and then `repeated`.
 */
export interface EndOfBatch extends ProofFields {
  /** The batch. */
  batch: ProvedBatch
  /** The transactions without keys that the node had already executed in another batch. */
  repeated: {
    /** Its index in the batch. */
    index: number
    /** Its id. */
    txId: Id
  }[]
  /** In a subscription, at the end of a batch: the value of `after` with which to resume. */
  reached?: string
  /** In a subscription, at the end of a batch: the value of `history` with which to resume. */
  history?: string
}

/** The response to `GET /api/values`. With `prove`, the tree numbers `values` from 0. */
export interface ValuesResponse extends Partial<ProofFields> {
  /** The values, in the order of the request. With `partial`, some or all may be missing. */
  values: KeyValue[]
  /** The number of batches that the state includes. */
  executed: number
  /**
   * The state includes everything that was committed more than this long ago. Null if the node
   * cannot know.
   */
  ageMs: number | null
  /**
   * The code that answers queries from these values: the name of a built-in state machine,
   * `default`, or `own` for that of a user's state machine.
   */
  queries: string
  /**
   * With `asPath`, if the state machine has `keysOf`: whether a query whose path is the first key
   * has the default meaning.
   */
  isDefaultPath?: boolean
  /** With `partial`, in place of `isDefaultPath`: the same for each value, or null if unknown. */
  areDefaultPaths?: (boolean | null)[]
  /** The time at which the node would judge an expiry, in Unix milliseconds. @schema number */
  timeMs: number
}

/** The stored value of a key after the batch at a height of its log. */
export interface KeyValue {
  /** The key. */
  key: string
  /** The epoch in which the key had this value. */
  epoch: number
  /** The number of batches that had been executed on the key. */
  height: number
  /** The stored canonical JSON text, or null if the key has no value. */
  text: string | null
}
