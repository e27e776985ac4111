/** The schemas of what the parameter `prove` adds to a response (api.md, *Proofs*). */
import type { EndOfBatch, ProofFields, ProvedBatch, ReceiptProofFields } from '../../../src/lib/contract/proofs.js'
import type { Proof } from '../../../src/lib/protocols/results/proof.js'
import { bitmap } from './protocol-schemas.js'
import {
  anyOf,
  component,
  count,
  type Fields,
  hex,
  id,
  list,
  named,
  nullable,
  object,
  oneOf,
  optional,
  reference,
  text,
} from './schema.js'

const proofTree = named<Proof['tree']>(
  'ProofTree',
  'A pruned Merkle tree: the number of a fact in the response, the hash of an omitted part, or a pair of trees.',
  anyOf(count, id, list(reference<Proof['tree']>('ProofTree'), { minItems: 2, maxItems: 2 })),
)

const proof = component<Proof>(
  'Proof',
  'Shows that more signers than may be Byzantine computed the [facts in the response](docs/api.md#proofs).',
  {
    epoch: [count, 'The epoch of the signers who signed. The facts may be older.'],
    signers: [bitmap, 'The signers who signed.'],
    keys: optional(oneOf('link'), 'Only with `linkProof`: the signers signed with their link keys.'),
    signature: [hex(), 'Their aggregate BLS signature, or with `keys` their concatenated Ed25519 signatures.'],
    tree: [proofTree, 'The paths from the facts to the signed root.'],
  },
)

const batchFact = component<ProvedBatch>('BatchFact', 'What a proof says about a batch.', {
  batchId: [id, 'The id of the batch.'],
  epoch: [count, 'The epoch of the batch.'],
  initiator: [count, 'The index of its root signer.'],
  sequence: [count, 'Its number among the batches of that signer.'],
  receipts: [count, 'The number of its receipt facts.'],
})

/** The fields that `prove` adds to values. */
export const proofFields: Fields<Partial<ProofFields>> = {
  proof: optional(nullable(proof), 'With `prove`: the proof, or null if the node could not get one.'),
  unproved: optional(text, 'Why `proof` is null, for people.'),
}

/** The fields that `prove` adds to executed results. */
export const receiptProofFields: Fields<Partial<ReceiptProofFields>> = {
  batches: optional(list(batchFact), 'With `prove`: the batches of the executed results. Empty if `proof` is null.'),
  ...proofFields,
}

/** The fields of a subscription's cursor. */
export const cursorFields: Fields<Pick<EndOfBatch, 'reached' | 'history'>> = {
  reached: optional(text, 'In a subscription, at the end of a batch: the value of `after` with which to resume.'),
  history: optional(text, 'In a subscription, at the end of a batch: the value of `history` with which to resume.'),
}

/** The message that ends each batch in a subscription with proofs. */
export const endOfBatch = component<EndOfBatch>(
  'EndOfBatch',
  'With `prove`, the message that [follows the transactions of a batch](docs/api.md#proofs-in-a-subscription).',
  {
    batch: [batchFact, 'The batch.'],
    repeated: [
      list(
        object<EndOfBatch['repeated'][number]>({ index: [count, 'Its index in the batch.'], txId: [id, 'Its id.'] }),
      ),
      'The transactions without keys that the node had already executed in another batch.',
    ],
    proof: [nullable(proof), 'The proof, or null if the node could not get one.'],
    unproved: proofFields.unproved,
    ...cursorFields,
  },
)
