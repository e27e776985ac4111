/** The tables of a state mirror: their schema, and the SQL that reads and changes them. */
import type { QueryResultRow } from 'pg'
import { MusigError, present } from '../../../base/errors.js'
import { sha256OfText } from '../../../base/hash.js'
import type { StoredValue } from '../../../protocol/machines/keyed-state-machine.js'
import { MAX_ROWS, type PostgresConnection, type PostgresOptions } from './postgres-connection.js'
import { storedJson, storedText } from './postgres-tables.js'

const SCHEMA_VERSION = 1
/** A statement ends once its values have this many characters. */
const GROUP_CHARACTERS = 1024 * 1024

/** `$T` stands for the table's name. `raw_key` has the state's order, which an escaped key lacks. */
const CREATE_STATE = `CREATE TABLE $T (
    key text COLLATE "C" NOT NULL UNIQUE,
    value jsonb NOT NULL,
    height bigint,
    time timestamptz,
    raw_key bytea PRIMARY KEY,
    hash text NOT NULL
  )`
const CREATE_POSITION = `CREATE TABLE $T_position (
    one boolean PRIMARY KEY DEFAULT true CHECK (one),
    version integer NOT NULL,
    cluster_id text NOT NULL,
    transactions bigint,
    current_at timestamptz,
    written_at timestamptz
  )`

const UPSERT = `INSERT INTO $T (raw_key, key, value, hash, height, time)
  SELECT raw_key, key, value::jsonb, hash, height, to_timestamp(ms / 1000)
  FROM unnest($1::bytea[], $2::text[], $3::text[], $4::text[], $5::bigint[], $6::float8[])
    AS r(raw_key, key, value, hash, height, ms)
  ON CONFLICT (raw_key) DO UPDATE
  SET (value, hash, height, time) = (excluded.value, excluded.hash, excluded.height, excluded.time)`

/** The files of both tables, which a restore or a `TRUNCATE` replaces. */
const FILES = `concat(pg_relation_filenode('$T'), ' ', pg_relation_filenode('$T_position'))`

/**
 * Returns a row if row-level security may hide rows from this user. The sink could then neither see
 * nor delete them. Only a policy without a condition shows that it does not.
 */
const FIND_HIDING_POLICY = `WITH policies AS (
    SELECT polcmd::text, polpermissive, pg_get_expr(polqual, polrelid) = 'true' AS is_for_all_rows FROM pg_policy
    WHERE polrelid = '$T'::regclass AND polqual IS NOT NULL
      AND EXISTS (SELECT 1 FROM unnest(polroles) AS role WHERE role = 0 OR pg_has_role(role, 'USAGE'))
  )
  SELECT 1 FROM unnest(ARRAY['r', 'w', 'd']) AS command
  WHERE row_security_active('$T') AND (
    NOT EXISTS (SELECT 1 FROM policies WHERE polcmd IN (command, '*') AND polpermissive AND is_for_all_rows)
    OR EXISTS (SELECT 1 FROM policies WHERE polcmd IN (command, '*') AND NOT polpermissive AND NOT is_for_all_rows)
  )`

/** How this connection has left the tables. If they differ, their rows must be compared again. */
interface Stamp {
  files: string
  /** The database transaction that last wrote the position. */
  writer: string
}

/** The batch that last changed a key. */
export interface LastChange {
  height: number | undefined
  timeMs: number
}

/** A row without a value is deleted. */
export interface StateRow {
  key: string
  value: StoredValue
  change: LastChange | undefined
}

/** Returns the content of the column `hash`, which tells whether a row has this value. */
export const rowHashOf = (value: string): string => sha256OfText(value)

export class StateTables {
  readonly #table: string
  #stamp: Stamp | undefined

  /** Each statement passes through `watch`, which can end a database transaction by throwing. */
  constructor(
    private readonly connection: PostgresConnection,
    private readonly options: Pick<PostgresOptions, 'prefix' | 'clusterId'>,
    private readonly watch: <T>(statement: Promise<T>) => Promise<T>,
  ) {
    this.#table = `${options.prefix}_state`
  }

  /**
   * Creates what is missing of the tables. Throws `CHECK_FAILED` if they belong to another cluster
   * or release. Other errors may pass, for example when a restore has finished.
   */
  async prepare(): Promise<void> {
    const { clusterId } = this.options
    await this.#createMissing()
    await this.#checkPolicies()
    const [row] = await this.#query<{ version: number; cluster_id: string } & Stamp>(
      `SELECT version, cluster_id, xmin::text AS writer, ${FILES} AS files FROM $T_position`,
    )
    const tableError = (problem: string) => new MusigError('CHECK_FAILED', `the table ${this.#table} ${problem}`)
    if (!row)
      throw new Error(
        `the sink sees no row in ${this.#table}_position; unless a restore is running or row-level security hides it, drop that table and ${this.#table}, and they are filled again`,
      )
    if (row.version > SCHEMA_VERSION)
      throw tableError(
        `has schema version ${row.version}, but this musig supports only ${SCHEMA_VERSION}: upgrade musig`,
      )
    if (row.cluster_id !== clusterId)
      throw tableError(`mirrors another cluster (${row.cluster_id.slice(0, 16)}…); give another prefix=`)
    this.#stamp = { files: row.files, writer: row.writer }
  }

  /** Only an empty table is claimed, because rows without a position may be another cluster's. */
  async #createMissing(): Promise<void> {
    const isMissing = async (table: string) =>
      (await this.#query(`SELECT 1 WHERE to_regclass('${table}') IS NULL`)).length > 0
    await this.#query('BEGIN')
    if (await isMissing('$T')) await this.#query(CREATE_STATE)
    if (await isMissing('$T_position')) await this.#query(CREATE_POSITION)
    const unclaimed = await this.#query(
      'SELECT 1 WHERE NOT EXISTS (SELECT 1 FROM $T_position) AND NOT EXISTS (SELECT 1 FROM $T)',
    )
    // While a restore runs, the tables are empty too. They have no keys yet, so ON CONFLICT fails.
    if (unclaimed.length > 0)
      await this.#query('INSERT INTO $T_position (version, cluster_id) VALUES ($1, $2) ON CONFLICT (one) DO NOTHING', [
        SCHEMA_VERSION,
        this.options.clusterId,
      ])
    await this.#query('COMMIT')
  }

  async #checkPolicies(): Promise<void> {
    if ((await this.#query(FIND_HIDING_POLICY)).length === 0) return
    throw new Error(
      `row-level security may hide rows of ${this.#table} from the sink; give its user BYPASSRLS, or run CREATE POLICY sink ON ${this.#table} TO that user USING (true), and exempt it from restrictive policies`,
    )
  }

  /** Returns the time on the database's clock, with which queries compare, in Unix seconds. */
  async readClock(): Promise<number> {
    const [row] = await this.#query<{ now: number }>('SELECT extract(epoch FROM clock_timestamp())::float8 AS now')
    return present(row, 'the time of the database').now
  }

  /** Yields the keys and hashes from before the running `update`, in the order of the state. */
  async *readHashes(): AsyncGenerator<{ key: string; hash: string }, undefined> {
    await this.#query('DECLARE hashes NO SCROLL CURSOR FOR SELECT raw_key, hash FROM $T ORDER BY raw_key')
    for (;;) {
      const rows = await this.#query<{ raw_key: Buffer; hash: string }>(`FETCH ${MAX_ROWS} FROM hashes`)
      if (rows.length === 0) return
      for (const { raw_key, hash } of rows) yield { key: raw_key.toString(), hash }
    }
  }

  /** Writes rows and their position in one database transaction. Close the connection if it fails. */
  async update(
    rows: AsyncIterable<StateRow> | Iterable<StateRow>,
    { transactions, currentAt }: { transactions: number; currentAt: number },
  ): Promise<void> {
    const group: StateRow[] = []
    const flush = () => this.connection.writeInGroups(group.splice(0), (part) => this.#write(part))
    let characters = 0
    await this.#query('BEGIN')
    for await (const row of rows) {
      group.push(row)
      characters += row.value?.length ?? 0
      if (group.length < MAX_ROWS && characters < GROUP_CHARACTERS) continue
      await flush()
      characters = 0
    }
    await flush()
    const stamp = present(this.#stamp, 'the stamp of the prepared tables')
    const [moved] = await this.#query<{ writer: string; has_policies: boolean }>(
      `UPDATE $T_position SET transactions = $1, current_at = to_timestamp($2), written_at = clock_timestamp()
       WHERE xmin::text = $3 AND ${FILES} = $4
       RETURNING xmin::text AS writer, row_security_active('$T') AS has_policies`,
      [transactions, currentAt, stamp.writer, stamp.files],
    )
    if (!moved)
      throw new Error(`the table ${this.#table} was restored, truncated or rewritten, so the sink compares it again`)
    if (moved.has_policies) await this.#checkPolicies()
    stamp.writer = moved.writer
    await this.#query('COMMIT')
  }

  async #write(rows: readonly StateRow[]): Promise<void> {
    const deleted = rows.filter(({ value }) => value === undefined).map(({ key }) => Buffer.from(key))
    if (deleted.length > 0) await this.#query('DELETE FROM $T WHERE raw_key = ANY ($1::bytea[])', [deleted])
    const kept = rows.filter((row): row is StateRow & { value: string } => row.value !== undefined)
    if (kept.length === 0) return
    await this.#query(UPSERT, [
      kept.map(({ key }) => Buffer.from(key)),
      kept.map(({ key }) => storedText(key)),
      kept.map(({ value }) => storedJson(value)),
      kept.map(({ value }) => rowHashOf(value)),
      kept.map(({ change }) => change?.height),
      kept.map(({ change }) => change?.timeMs),
    ])
  }

  async #query<Row extends QueryResultRow>(sql: string, values?: unknown[]): Promise<Row[]> {
    return (await this.watch(this.connection.client.query<Row>(sql.replaceAll('$T', this.#table), values))).rows
  }
}
