/** The tables of a state mirror: their schema, and the SQL that reads and changes them. */
import type { QueryResultRow } from 'pg'
import { MusigError, present } from '../../base/errors.js'
import { sha256OfText } from '../../base/hash.js'
import type { StoredValue } from '../../machines/keyed-state-machine.js'
import { MAX_ROWS, type PostgresConnection, type PostgresOptions } from './postgres-connection.js'
import { storedJson, storedText } from './postgres-tables.js'

const SCHEMA_VERSION = 1
/** A statement ends once its values have this many characters. */
const GROUP_CHARACTERS = 1024 * 1024

/** `$T` stands for the table's name. `raw_key` has the state's order, which an escaped key lacks. */
const CREATE = `CREATE TABLE $T (
    key text COLLATE "C" NOT NULL UNIQUE,
    value jsonb NOT NULL,
    height bigint,
    time timestamptz,
    raw_key bytea PRIMARY KEY,
    hash text NOT NULL
  );
  CREATE TABLE $T_position (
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

  /** Each statement passes through `watch`, which can end a database transaction by throwing. */
  constructor(
    private readonly connection: PostgresConnection,
    private readonly options: Pick<PostgresOptions, 'prefix' | 'clusterId'>,
    private readonly watch: <T>(statement: Promise<T>) => Promise<T>,
  ) {
    this.#table = `${options.prefix}_state`
  }

  /** Creates the tables if they are missing. Throws `CHECK_FAILED` if they cannot be used. */
  async prepare(): Promise<void> {
    const { clusterId } = this.options
    if ((await this.#query(`SELECT 1 WHERE to_regclass('$T_position') IS NULL`)).length > 0) {
      await this.#query(`BEGIN; ${CREATE}`)
      await this.#query('INSERT INTO $T_position (version, cluster_id) VALUES ($1, $2)', [SCHEMA_VERSION, clusterId])
      await this.#query('COMMIT')
    }
    const [row] = await this.#query<{ version: number; cluster_id: string }>('SELECT * FROM $T_position')
    const tableError = (problem: string) => new MusigError('CHECK_FAILED', `the table ${this.#table} ${problem}`)
    if (!row) throw tableError(`has no row in ${this.#table}_position; drop both tables, and they are filled again`)
    if (row.version > SCHEMA_VERSION)
      throw tableError(
        `has schema version ${row.version}, but this musig supports only ${SCHEMA_VERSION}: upgrade musig`,
      )
    if (row.cluster_id !== clusterId)
      throw tableError(`mirrors another cluster (${row.cluster_id.slice(0, 16)}…); give another prefix=`)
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
    const moved = await this.#query(
      'UPDATE $T_position SET transactions = $1, current_at = to_timestamp($2), written_at = clock_timestamp() RETURNING 1',
      [transactions, currentAt],
    )
    if (moved.length === 0) throw new Error(`the only row of ${this.#table}_position is missing`)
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
