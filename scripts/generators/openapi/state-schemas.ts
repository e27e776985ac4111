/** The schemas of what is read from the state machine: queries and exports. */

import {
  EXPORT_FORMAT,
  type ExportedCode,
  type ExportHeader,
  type ExportTrailer,
} from '../../../src/lib/protocol/contract/state-export.js'
import { fieldsOf } from './derived-schemas.js'
import {
  anyOf,
  anything,
  boolean,
  component,
  count,
  id,
  named,
  object,
  oneOf,
  optional,
  text,
  untypedComponent,
} from './schema.js'

/** The response to `GET /api/query`. */
export const queryResponse = untypedComponent('QueryResponse', 'The answer of the state machine to a query.', {
  path: [text, 'The requested path.'],
  value: [anything, 'The value, whose form depends on the state machine.'],
  ...fieldsOf('ValuesResponse', 'executed', 'ageMs'),
})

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
      code: optional(
        object<{ kind: ExportedCode['kind']; bytes: string }>({
          kind: [oneOf('module', 'program'), 'Whether the file is a JavaScript module or an executable.'],
          bytes: [text, 'Its content, in base64.'],
        }),
        'With the parameter `code`: the file of a custom state machine, whose digest is in `machine`.',
      ),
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
