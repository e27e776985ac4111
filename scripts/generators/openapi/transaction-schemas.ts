/** The schemas of submitted transactions and their results. */

import { API_LIMITS } from '../../../src/lib/contract/api-constants.js'
import type { PackedResults } from '../../../src/lib/contract/packed-results.js'
import type { TransactionPage, TransactionResult } from '../../../src/lib/contract/transactions.js'
import { LIMITS } from '../../../src/lib/core/model/protocol-limits.js'
import type { BatchStatus } from '../../../src/lib/diagnostics/batch-description.js'
import type { Phases } from '../../../src/lib/diagnostics/phase-durations.js'
import type { Receipt } from '../../../src/lib/machines/state-machine.js'
import { errorResponse } from './error-schemas.js'
import { cursorFields, receiptProofFields } from './proof-schemas.js'
import {
  anyOf,
  anything,
  component,
  count,
  type Fields,
  hex,
  id,
  list,
  mapOf,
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
export const transaction = named<unknown>('Transaction', 'A transaction with its payload in hex.', {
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

/** The body of `POST /api/transactions`. */
export const submission = anyOf(
  untypedComponent('SingleSubmission', 'One transaction.', { transaction: [submitted, 'The transaction.'] }),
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

const phases = component<Phases>('Phases', 'The milliseconds that a batch spent in each phase, at one node.', {
  '1a': optional(number, 'The batch travels down its tree.'),
  '1b': optional(number, 'The votes travel up.'),
  '2': optional(number, 'The certificate or the order travels down.'),
  '3a': optional(number, 'On the slow path, the accepts travel up.'),
  '3b': optional(number, 'On the slow path, the certificate travels down.'),
})

/** The progress of a batch. */
export const batchStatus = named<BatchStatus>(
  'BatchStatus',
  'The progress of a batch at one node. `committed` means decided, but not yet executed.',
  oneOf('pending', 'committed', 'executed'),
)

/** The fields that say how a batch was decided. */
export const decisionFields: Fields<Pick<TransactionResult, 'path' | 'ballot' | 'score' | 'votes' | 'phases'>> = {
  path: [nullable(oneOf('fast', 'slow')), 'Whether one round decided the batch. Null if undecided or unknown.'],
  ballot: [nullable(count), 'The Paxos ballot that decided the batch.'],
  score: [nullable(number), 'The batch’s [ordering score](docs/glossary.md#votes-and-the-order), from 0 to 1.'],
  votes: [nullable(count), 'The number of votes that were counted.'],
  phases: [phases, 'The phases that this node has timed.'],
}

const sharedFields: Fields<PackedResults['shared'][number]> = {
  batchId: [nullable(id), 'The transaction’s batch. Null if it has none yet, or the node does not know it.'],
  status: [
    oneOf('pending', 'committed', 'executed', 'rejected'),
    '`committed` means decided, but not yet executed. A `rejected` transaction is invalid.',
  ],
  ...decisionFields,
  latencyMs: [nullable(number), 'The time until this node executed the transaction. Null after a restart.'],
}

const resultFields: Fields<TransactionResult> = {
  txId: [id, 'The id of the transaction.'],
  ...sharedFields,
  position: [mapOf(count), 'For each key, the position of the batch on that key, from 1. Empty until execution.'],
  index: [nullable(count), 'The transaction’s index in its batch. Null until execution.'],
  receipt: [nullable(receipt), 'The state machine’s result. Null until execution.'],
  reason: optional(text, 'Why the transaction was rejected.'),
  keys: optional(list(text), 'The dependency keys.'),
  client: optional(...transactionFields.client),
  nonce: optional(...transactionFields.nonce),
  expiry: optional(nullable(count), 'The expiry in Unix seconds.'),
  payloadBytes: optional(count, 'The size of the payload.'),
  payload: optional(hex(), `The payload. A page leaves it out above ${API_LIMITS.listedPayloadBytes} bytes.`),
  json: optional(anything, 'The parsed `payload`, if it is unambiguous JSON.'),
  time: optional(count, 'The batch’s timestamp in Unix seconds, by its root signer’s clock. No proof covers it.'),
  timeMs: optional(count, 'With a time bound, the [execution time](docs/protocol/time.md). No proof covers it.'),
}

/** The result of one transaction, with the fields that some routes add. */
export const transactionResult = untypedComponent(
  'TransactionResult',
  'The status and result of a transaction. Without a proof, it is the unsigned report of one node. The fields from `keys` to `timeMs` are absent in the response to a submission, with `brief`, and while the node lacks the batch.',
  { ...resultFields, ...receiptProofFields, ...cursorFields },
)

/** The response to `GET /api/transactions`. */
export const transactionPage = component<TransactionPage>('TransactionPage', 'A page of transactions.', {
  transactions: [list(transactionResult), 'The transactions, newest first.'],
  next: [nullable(id), 'The value of `before` for the next page, or null on the last page.'],
})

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

const packedFields: Fields<PackedResults> = {
  results: [list(anyOf(packedRow, transactionResult, errorResponse)), 'One entry for each transaction.'],
  shared: [
    list(component<PackedResults['shared'][number]>('SharedFields', 'The fields that rows share.', sharedFields)),
    'The fields to which the rows refer.',
  ],
  receipts: [list(nullable(receipt)), 'The receipts to which the rows refer.'],
}

const resultList = untypedComponent('ResultList', 'The response to a list of transactions.', {
  results: [list(anyOf(transactionResult, errorResponse)), 'A result or an error for each transaction, in order.'],
  ...receiptProofFields,
})

const packedResults = untypedComponent('PackedResults', 'With `packed`, the response to a list of transactions.', {
  ...packedFields,
  ...receiptProofFields,
})

/** The body of a submission's response with the status 200. */
export const submissionResults = anyOf(transactionResult, resultList, packedResults)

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

/** The response to a submission with `copy`. */
export const copyResponse = untypedComponent('CopyResponse', 'The response to a request with `copy`.', {
  refused: [list(count), 'The indexes of the transactions that the signer did not accept.'],
})
