/**
 * The tables of a PostgreSQL sink: the schema and its migrations, the SQL statements, and the
 * conversion of records to rows. `postgres-sink.ts` manages the position.
 */
import type { SinkRecord } from './sink-interface.js'

/**
 * One migration for each schema version. `$P` stands for the table prefix. Never change a released
 * migration; add new ones at the end.
 */
const MIGRATIONS: readonly string[] = [
  `CREATE TABLE $P_sink (
     one boolean PRIMARY KEY DEFAULT true CHECK (one),
     version integer NOT NULL,
     cluster_id text NOT NULL,
     cluster text NOT NULL,
     transactions bigint NOT NULL DEFAULT 0,
     log_digest text,
     written_at timestamptz
   );
   CREATE TABLE $P_transactions (
     index bigint PRIMARY KEY,
     tx_id text NOT NULL UNIQUE,
     batch_id text NOT NULL,
     index_in_batch integer NOT NULL,
     position jsonb NOT NULL,
     keys text[] NOT NULL,
     client text,
     payload bytea NOT NULL,
     json jsonb,
     receipt jsonb NOT NULL,
     path text NOT NULL,
     ballot bigint NOT NULL,
     time timestamptz NOT NULL,
     written_at timestamptz NOT NULL DEFAULT now()
   )`,
]

/** Returns the SQL statements for the tables with the given prefix. */
export function statementsOf(prefix: string) {
  const named = (sql: string) => sql.replaceAll('$P', prefix)
  return {
    migrations: MIGRATIONS.map(named),
    // This existence check also works for a user who may only read the tables.
    isThere: named(`SELECT to_regclass('$P_sink') IS NOT NULL AS there`),
    claim: named('INSERT INTO $P_sink (version, cluster_id, cluster) VALUES ($1, $2, $3)'),
    migrated: named('UPDATE $P_sink SET version = $1'),
    position: named(`SELECT version, cluster_id, transactions, log_digest,
      to_regclass('$P_transactions') IS NOT NULL AS has_table FROM $P_sink`),
    primaryKey: named(`SELECT 1 FROM pg_index WHERE indrelid = '$P_sink'::regclass AND indisprimary`),
    // One statement, and therefore one database transaction: if the stored position is not the
    // expected one, neither the rows nor the position are written.
    write: named(`WITH moved AS (
        UPDATE $P_sink SET transactions = $2, log_digest = $3, written_at = now() WHERE transactions = $1 RETURNING 1
      )
      INSERT INTO $P_transactions
        (index, tx_id, batch_id, index_in_batch, position, keys, client, payload, json, receipt, path, ballot, time)
      SELECT index, tx_id, batch_id, index_in_batch, position::jsonb, keys::text[], client, decode(payload, 'hex'), json::jsonb, receipt::jsonb, path, ballot,
        to_timestamp(time)
      FROM moved, unnest($4::bigint[], $5::text[], $6::text[], $7::integer[], $8::text[], $9::text[], $10::text[], $11::text[], $12::text[], $13::text[],
        $14::text[], $15::bigint[], $16::bigint[])
        AS r(index, tx_id, batch_id, index_in_batch, position, keys, client, payload, json, receipt, path, ballot, time)`),
    held: named(
      'SELECT index, tx_id, batch_id, position FROM $P_transactions WHERE index >= $1 ORDER BY index LIMIT $2',
    ),
  }
}

/** Converts records to the parameters of the `write` statement, one array per column. */
export function columnsOf(records: readonly SinkRecord[]): unknown[] {
  const column = (value: (record: SinkRecord) => unknown) => records.map(value)
  return [
    column(({ index }) => index),
    column(({ txId }) => txId),
    column(({ batchId }) => batchId),
    column(({ indexInBatch }) => indexInBatch),
    column(({ position }) =>
      JSON.stringify(Object.fromEntries(Object.entries(position).map(([key, height]) => [storedText(key), height]))),
    ),
    column(({ keys }) => arrayLiteral(keys.map(storedText))),
    column(({ client }) => client),
    column(({ payload }) => payload),
    column(({ json }) => (json === undefined || !fitsJsonb(json) ? null : jsonbText(json))),
    column(({ receipt }) => jsonbText(fitsJsonb(receipt) ? receipt : JSON.stringify(receipt))),
    column(({ path }) => path),
    column(({ ballot }) => ballot),
    column(({ time }) => time),
  ]
}

/**
 * Escapes text for PostgreSQL, which cannot store NUL characters. NUL becomes `␀0` and `␀` becomes
 * `␀␀`, so that different texts stay different.
 */
export function storedText(text: string): string {
  return text.replace(/[\0␀]/g, (character) => (character === '\0' ? '␀0' : '␀␀'))
}

/** Matches the escapes of JSON text that `jsonb` rejects, and skips escaped backslashes. */
const REJECTED_ESCAPE = /\\\\|\\u(0000|d[89a-f]..)/g

/**
 * Applies `storedText` to the strings and names in a text that `JSON.stringify` could have written.
 * Half a surrogate pair becomes `␀` and its four hex digits. The value keeps its shape, so that odd
 * text from a customer cannot hide a row from a report.
 */
export function storedJson(text: string): string {
  return storedText(text).replace(REJECTED_ESCAPE, (found, code?: string) =>
    code === undefined ? found : `␀${code === '0000' ? '0' : code}`,
  )
}

/** A value that `jsonb` accepts is stored unchanged, even if it contains `␀`. */
function jsonbText(value: unknown): string {
  const text = JSON.stringify(value)
  const escaped = storedJson(text)
  return escaped === storedText(text) ? text : escaped
}

/** The maximum nesting depth of a value, because PostgreSQL's JSON parser has a limited stack. */
const MAX_DEPTH = 512

/** Whether a value is shallow enough. Otherwise a client's transaction could stop the sink. */
function fitsJsonb(value: unknown, depth = 0): boolean {
  if (typeof value !== 'object' || value === null) return true
  if (depth === MAX_DEPTH) return false
  return Object.values(value).every((item) => fitsJsonb(item, depth + 1))
}

function arrayLiteral(items: readonly string[]): string {
  return `{${items.map((item) => `"${item.replace(/["\\]/g, '\\$&')}"`).join(',')}}`
}
