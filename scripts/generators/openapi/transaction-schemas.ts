/** The schemas of submitted transactions and their results. */

import { MAX_KEY_SEARCHES, MAX_ORDERED_KEY_SEARCHES } from '../../../src/lib/protocol/contract/dry-run.js'
import type { PackedResults } from '../../../src/lib/protocol/contract/packed-results.js'
import type { Phases } from '../../../src/lib/protocol/diagnostics/phase-durations.js'
import type { Receipt } from '../../../src/lib/protocol/machines/state-machine.js'
import { LIMITS } from '../../../src/lib/protocol/model/protocol-limits.js'
import { derived, fieldsOf } from './derived-schemas.js'
import { errorResponse } from './error-schemas.js'
import {
  type AnyFields,
  anyOf,
  anything,
  component,
  count,
  hex,
  id,
  list,
  named,
  nullable,
  number,
  oneOf,
  optional,
  type Schema,
  text,
  untypedComponent,
  untypedObject,
} from './schema.js'

const transactionFields = {
  deps: [
    list(text, { maxItems: LIMITS.keysPerTransaction }),
    `The dependency keys: 1 to ${LIMITS.keyBytes} bytes each, in Unicode NFC, sorted by their UTF-8 bytes, without duplicates. Transactions that share a key are ordered.`,
  ],
  client: [nullable(hex(32)), 'The sender’s Ed25519 public key, or null if the transaction is unsigned.'],
  nonce: [hex(1, 32), '1 to 32 bytes that distinguish otherwise identical transactions.'],
  expiry: [
    nullable(count),
    'The Unix time in seconds after which the transaction must not be executed. A cluster with retention rejects null.',
  ],
  signature: [nullable(hex(64)), 'The sender’s signature over the transaction id, or null if `client` is null.'],
} as const

/** A transaction with its payload in hex. */
const transaction = named<unknown>('Transaction', 'A transaction with its payload in hex.', {
  ...untypedObject({
    ...transactionFields,
    payload: [hex(), `The input of the state machine, at most ${LIMITS.payloadBytes} bytes.`],
  }),
  additionalProperties: false,
})

const jsonTransaction = named<unknown>('JsonTransaction', 'A transaction whose payload is JSON.', {
  ...untypedObject({
    ...transactionFields,
    json: [
      anything,
      'The payload is the canonical text (RFC 8785) of this value. The id and the signature cover that text, with sorted names and no spaces.',
    ],
  }),
  additionalProperties: false,
})

const submitted = anyOf(transaction, jsonTransaction)

export const singleSubmission = untypedComponent('SingleSubmission', 'One transaction.', {
  transaction: [submitted, 'The transaction.'],
})

/** The body of `POST /api/key-searches`. */
export const searchList = untypedComponent('SearchList', 'Transactions whose keys are to be found.', {
  transactions: [
    list(submitted, { maxItems: MAX_ORDERED_KEY_SEARCHES }),
    `The transactions, with the \`signature\` null. Without \`inOrder\`, at most ${MAX_KEY_SEARCHES}.`,
  ],
})

/** The body of `POST /api/transactions`. */
export const submission = anyOf(
  singleSubmission,
  untypedComponent('ListSubmission', 'Several transactions, each of which gets its own result.', {
    transactions: [list(submitted, { maxItems: LIMITS.transactionsPerBatch }), 'The transactions.'],
  }),
)

const receipt = named<Receipt>(
  'Receipt',
  'What the state machine returned.',
  anyOf(
    component<Receipt & { ok: true }>('SuccessReceipt', 'The transaction succeeded.', {
      ok: [oneOf(true), 'Always true.'],
      result: [anything, 'The result, whose form depends on the state machine.'],
    }),
    component<Receipt & { ok: false }>('FailureReceipt', 'The transaction was ordered, but failed.', {
      ok: [oneOf(false), 'Always false.'],
      reason: [text, 'Why the transaction failed.'],
    }),
  ),
)

component<Phases>(
  'Phases',
  'The milliseconds between the events of a batch that one node saw. Only the timelines of all signers give the true duration of each phase.',
  {
    '1a': optional(
      number,
      'From the arrival of the batch until the node first receives or sends votes. This includes the way down its subtree, and the first way back.',
    ),
    '1b': optional(number, 'From then until the node has the certificate or the order.'),
    '2': optional(number, 'From the certificate or the order until the next phase, or until execution.'),
    lock: optional(number, 'With a lock round, from the first endorsements until the first accepts.'),
    '3a': optional(number, 'On the slow path, from the first accepts until the certificate.'),
    '3b': optional(number, 'On the slow path, from the certificate until execution.'),
  },
)

const packedRow: Schema<unknown> = named<unknown>(
  'PackedRow',
  'An executed transaction: its id, an index into `shared`, its keys each followed by the position on that key, its index in the batch, and an index into `receipts`.',
  {
    type: 'array',
    prefixItems: [id, count, list(anyOf(text, count)), nullable(count), count],
    minItems: 5,
    maxItems: 5,
  },
)

const receiptProofFields = fieldsOf('TransactionResult', 'batches', 'proof', 'unproved')

const packedFields: Record<keyof PackedResults, AnyFields[string]> = {
  results: [list(anyOf(packedRow, derived('TransactionResult'), errorResponse)), 'One entry for each transaction.'],
  shared: [list(derived('SharedFields')), 'The fields to which the rows refer.'],
  receipts: [list(nullable(receipt)), 'The receipts to which the rows refer.'],
}

const resultList = untypedComponent('ResultList', 'The response to a list of transactions.', {
  results: [
    list(anyOf(derived('TransactionResult'), errorResponse)),
    'A result or an error for each transaction, in order.',
  ],
  ...receiptProofFields,
})

const packedResults = untypedComponent('PackedResults', 'With `packed`, the response to a list of transactions.', {
  ...packedFields,
  ...receiptProofFields,
})

/** The body of a submission's response with the status 200. */
export const submissionResults = anyOf(derived('TransactionResult'), resultList, packedResults)

/** One line of a streamed response. */
export const resultsPart = untypedComponent(
  'ResultsPart',
  'With `packed=parts`, one line of the [streamed response](docs/api.md#cbor-requests-and-streamed-results).',
  {
    places: [list(count), 'For each entry of `results`, the index of its transaction in the request.'],
    ...packedFields,
    reached: optional(text, 'The node’s current session token.'),
    ...receiptProofFields,
  },
)

/** One line of a streamed response that has pages. */
export const pagesPart = untypedComponent(
  'PagesPart',
  'With `pages`, a line of the streamed response that has [pages](spec/protocol/results.md#pages) of one batch.',
  {
    places: [
      list(count),
      'The index in the request of each transaction that this line answers, in the order of the batch.',
    ],
    shared: [derived('SharedFields'), 'The fields that no proof covers. `latencyMs` is that of the first transaction.'],
    pages: [list(text), 'The texts of the pages that contain these transactions, in the order of the batch.'],
    ...fieldsOf('EndOfBatch', 'batch'),
    proof: [derived('Proof'), 'The proof. Its tree numbers the batch 0, and then the pages.'],
    reached: optional(text, 'The node’s current session token.'),
  },
)

/** The response to a submission with `copy`. */
export const copyResponse = untypedComponent('CopyResponse', 'The response to a request with `copy`.', {
  refused: [list(count), 'The indexes of the transactions that the signer did not accept.'],
})
