/** The schemas of what is read from the state machine: queries, values, exports and digests. */

import type { KeyValue, ValuesResponse } from '../../../src/lib/contract/proofs.js'
import type { HistoryResponse, StateDigestResponse } from '../../../src/lib/contract/state.js'
import { EXPORT_FORMAT, type ExportHeader, type ExportTrailer } from '../../../src/lib/contract/state-export.js'
import { proofFields } from './proof-schemas.js'
import {
  anyOf,
  anything,
  boolean,
  component,
  count,
  type Fields,
  id,
  list,
  named,
  nullable,
  number,
  object,
  oneOf,
  text,
  untypedComponent,
} from './schema.js'

const freshnessFields: Fields<Pick<ValuesResponse, 'executed' | 'ageMs'>> = {
  executed: [count, 'The number of batches that the state includes.'],
  ageMs: [
    nullable(count),
    'The state includes everything that was committed more than this long ago. Null if the node cannot know.',
  ],
}

/** The response to `GET /api/query`. */
export const queryResponse = untypedComponent('QueryResponse', 'The answer of the state machine to a query.', {
  path: [text, 'The requested path.'],
  value: [anything, 'The value, whose form depends on the state machine.'],
  ...freshnessFields,
})

const keyValue = component<KeyValue>('KeyValue', 'The stored value of a key.', {
  key: [text, 'The key.'],
  epoch: [count, 'The epoch in which the key had this value.'],
  height: [count, 'The number of batches that had been executed on the key.'],
  text: [nullable(text), 'The value as canonical JSON text, or null if the key has none.'],
})

/** The response to `GET /api/values`. */
export const valuesResponse = component<ValuesResponse>(
  'ValuesResponse',
  'The [stored values of keys](docs/api.md#proofs-of-values).',
  {
    values: [list(keyValue), 'The values, in the order of the request.'],
    ...freshnessFields,
    queries: [text, 'The code that answers queries: the name of a built-in state machine, `default` or `own`.'],
    timeMs: [number, 'The Unix time at which the node would judge an expiry.'],
    ...proofFields,
  },
)

/** One line of the response to `GET /api/state`. */
export const exportLine = named<unknown>(
  'ExportLine',
  'One line of a [state export](docs/reference/files.md#state-exports): a header, the content, and a trailer.',
  anyOf(
    untypedComponent('ExportHeader', 'The first line of an export.', {
      format: [oneOf(EXPORT_FORMAT.format), 'The name of the format.'],
      version: [oneOf(EXPORT_FORMAT.version), 'The version of the format.'],
      machine: [text, 'The state machine, as a manifest names it.'],
      content: [oneOf('entries', 'snapshot'), '`entries` for a keyed state machine, and `snapshot` for any other.'],
      digest: [id, 'The digest of the state.'],
      source: [
        object<ExportHeader['source']>({
          cluster: [text, 'The name of the cluster.'],
          clusterId: [id, 'The id of the cluster.'],
          epoch: [count, 'The node’s epoch.'],
          batches: [count, 'The number of executed batches.'],
          transactions: [count, 'The number of executed transactions.'],
          isCurrent: [boolean, 'Whether the state includes everything that was committed before the request.'],
        }),
        'Where the state comes from. No check covers these fields.',
      ],
    }),
    untypedComponent('ExportEntry', 'One key of a keyed state machine.', {
      key: [text, 'The key.'],
      value: [anything, 'Its value.'],
    }),
    untypedComponent('ExportBytes', 'A part of a snapshot.', { bytes: [text, 'The next bytes, in base64.'] }),
    component<ExportTrailer>('ExportTrailer', 'The last line. An export without it is cut off.', {
      lines: [count, 'The number of lines between the header and the trailer.'],
      checksum: [id, 'The SHA-256 of these lines.'],
    }),
  ),
)

/** The response to `GET /api/state-digest`. */
export const stateDigest = component<StateDigestResponse>('StateDigest', 'The digest of a recent state.', {
  at: [
    oneOf('cursor', 'current', 'stale'),
    '`cursor` for the requested state. Otherwise the state is the node’s own, and `current` if the node has caught up.',
  ],
  machine: [text, 'The state machine, as a manifest names it.'],
  digest: [nullable(id), 'The digest, or null if the state machine has none at the moment.'],
  batches: [count, 'The state includes this many of the first batches in the node’s order.'],
})

/** The response to `GET /api/machine`. */
export const machineHistory = component<HistoryResponse>(
  'MachineHistory',
  'Digests of recent results, which [show where nodes diverge](docs/state-machines.md#detecting-divergence).',
  {
    name: [text, 'The name of the state machine.'],
    isWhole: [boolean, 'Whether `transactions` lists every transaction that was ever executed.'],
    before: [
      object({
        sum: [id, 'The XOR of the ids of all executed transactions.'],
        digest: [nullable(id), 'The digest of the state, if it is known.'],
      }),
      'The state before the first listed transaction.',
    ],
    transactions: [
      list(
        object<HistoryResponse['transactions'][number]>({
          txId: [id, 'The id of the transaction.'],
          batchId: [id, 'Its batch.'],
          index: [count, 'Its index in the batch.'],
          order: [text, 'A digest of the logs of its keys up to its batch. Empty if it has no keys.'],
          receipt: [text, 'A digest of its receipt.'],
          digest: [nullable(id), 'The digest of the state after it, if one was computed.'],
        }),
      ),
      'The latest executed transactions.',
    ],
    now: [
      object({
        sum: [id, 'The XOR of the ids of all executed transactions.'],
        digest: [id, 'The digest of the state.'],
      }),
      'The current state.',
    ],
  },
)
