/**
 * The `postgres` sink: one row per executed transaction. Delivery is exactly-once, because the rows
 * and the position are written in one database transaction. Responsible for the position, and for
 * creating the tables (`postgres-tables.ts`).
 */
import type { Client } from 'pg'
import { MusigError } from '../../../base/errors.js'
import { KEY_NAMES } from '../formats/postgres-key-names.js'
import { PostgresConnection, type PostgresOptions } from './postgres-connection.js'
import { columnsOf, statementsOf, storedText } from './postgres-tables.js'
import type { HeldRecord, Sink, SinkPosition, SinkRecord } from './sink-interface.js'

/** The number of rows read per query. */
const PAGE = 5_000

interface PositionRow {
  version: number
  cluster_id: string
  transactions: string
  log_digest: string | null
  has_table: boolean
}

export class PostgresSink implements Sink {
  readonly names = KEY_NAMES
  readonly #options: PostgresOptions
  readonly #sql: ReturnType<typeof statementsOf>
  readonly #connection: PostgresConnection

  constructor(options: PostgresOptions) {
    this.#options = options
    this.#connection = new PostgresConnection(options, { name: options.prefix, tables: `${options.prefix}_*` })
    this.#sql = statementsOf(options.prefix)
  }

  async open(lost: (error: Error) => void): Promise<SinkPosition> {
    const client = await this.#connection.open(lost)
    const { rows } = await client.query<{ there: boolean }>(this.#sql.isThere)
    if (!rows[0]?.there) await this.#migrate(client, 0)
    const found = await this.#position(client)
    if (found.version < this.#sql.migrations.length) await this.#migrate(client, found.version)
    return { count: Number(found.transactions), logDigest: found.log_digest }
  }

  async write(records: readonly SinkRecord[]): Promise<void> {
    await this.#connection.writeInGroups(records, (group) => this.#insert(group))
  }

  async #insert(records: readonly SinkRecord[]): Promise<void> {
    const [first, last] = [records[0], records.at(-1)]
    if (!first || !last) return
    const values = [first.index, last.index + 1, last.logDigest, ...columnsOf(records)]
    const { rowCount } = await this.#connection.client.query({ name: 'write', text: this.#sql.write, values })
    if (rowCount !== records.length) throw movedError(first.index)
  }

  async checkPosition(count: number): Promise<void> {
    const { transactions } = await this.#position(this.#connection.client)
    if (Number(transactions) !== count) throw movedError(count)
  }

  async *held(): AsyncIterable<readonly HeldRecord[]> {
    for (let from = 0; ; ) {
      const { rows } = await this.#connection.client.query<{
        index: string
        tx_id: string
        batch_id: string
        position: Record<string, number>
      }>(this.#sql.held, [from, PAGE])
      const last = rows.at(-1)
      if (!last) return
      yield rows.map(({ tx_id, batch_id, position }) => ({ txId: tx_id, batchId: batch_id, position }))
      from = Number(last.index) + 1
    }
  }

  close(): Promise<void> {
    return this.#connection.close()
  }

  /** Reads the sink's position. Throws `CHECK_FAILED` if this sink cannot use the tables. */
  async #position(client: Client): Promise<PositionRow> {
    const { clusterId, prefix } = this.#options
    const { rows } = await client.query<PositionRow>(this.#sql.position)
    const [row] = rows
    const tableError = (problem: string) => new MusigError('CHECK_FAILED', `the sink’s tables ${prefix}_* ${problem}`)
    // A restore creates the tables first, then loads their rows, and adds their keys last.
    if (!row && (await client.query(this.#sql.primaryKey)).rowCount === 0)
      throw new Error(`the sink’s tables ${prefix}_* are being restored`)
    const advice = 'restore both tables, or drop both, and they are filled again'
    if (!row)
      throw tableError(
        `do not record a position: the only row of ${prefix}_sink is missing, or row-level security hides it; ${advice}`,
      )
    if (!row.has_table) throw new Error(`the table ${prefix}_transactions is missing; ${advice}`)
    if (row.version > this.#sql.migrations.length)
      throw tableError(
        `have schema version ${row.version}, but this musig supports only up to ${this.#sql.migrations.length}: upgrade musig`,
      )
    if (row.cluster_id !== clusterId)
      throw tableError(
        `hold the transactions of another cluster (${row.cluster_id.slice(0, 16)}…); give another prefix=`,
      )
    return row
  }

  /** Creates the tables, or migrates existing tables to the current schema. */
  async #migrate(client: Client, found: number): Promise<void> {
    const { clusterId, cluster } = this.#options
    const { migrations, claim, migrated } = this.#sql
    await client.query('BEGIN')
    for (const migration of migrations.slice(found)) await client.query(migration)
    if (found === 0) await client.query(claim, [migrations.length, clusterId, storedText(cluster)])
    else await client.query(migrated, [migrations.length])
    await client.query('COMMIT')
  }
}

function movedError(count: number): Error {
  return new Error(`the sink’s position is no longer ${count}: another process has written to it, or has restored it`)
}
