/**
 * The JSON shapes of responses that carry proofs (api.md, *Proofs*). They are what an honest node
 * sends; a client must not rely on any of their fields before it has verified the proof.
 */
import type { Id } from '../base/bytes.js'
import type { Proof } from '../protocols/results/proof.js'

/** The most keys in one request to `GET /api/values`. */
export const MAX_KEYS_PER_READ = 64

/** A proof of the facts in a response, or the reason why the node has none. */
export interface ProofFields {
  proof: Proof | null
  /** Present exactly if `proof` is null. The text is for people, and nothing proves it. */
  unproved?: string
}

/** The fields of a batch fact. */
export interface ProvedBatch {
  batchId: Id
  epoch: number
  /** The index of the root signer. */
  initiator: number
  sequence: number
  /** The number of receipt facts of the batch. */
  receipts: number
}

/**
 * What `prove` adds to a response with executed transactions. The tree numbers the `batches` from
 * 0, and then the executed results in the order of the response.
 */
export interface ReceiptProofFields extends ProofFields {
  /** The batches of the executed results, each once. Empty if `proof` is null. */
  batches: ProvedBatch[]
}

/**
 * With `prove`, the message of a subscription that follows the transactions of each batch. The
 * tree numbers the batch 0, then these transactions, and then `repeated`.
 */
export interface EndOfBatch extends ProofFields {
  batch: ProvedBatch
  /** The transactions without keys that the node had already executed in another batch. */
  repeated: { index: number; txId: Id }[]
  /** The node's cursor after the batch, if the subscriber asked for cursors. */
  reached?: string
  history?: string
}

/** The response to `GET /api/values`. With `prove`, the tree numbers `values` from 0. */
export interface ValuesResponse extends Partial<ProofFields> {
  values: KeyValue[]
  /** As in the response to a query. */
  executed: number
  ageMs: number | null
  /**
   * The code that answers queries from these values: the name of a built-in state machine,
   * `default`, or `own` for that of a user's state machine.
   */
  queries: string
  /** The time at which the node would judge an expiry, in Unix milliseconds. */
  timeMs: number
}

/** The stored value of a key after the batch at a height of its log. */
export interface KeyValue {
  key: string
  epoch: number
  height: number
  /** The stored canonical JSON text, or null if the key has no value. */
  text: string | null
}
