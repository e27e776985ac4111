/**
 * The `postgres` sink: one row per executed transaction. Delivery is exactly-once, because the rows
 * and the position are written in one database transaction. Responsible for the connection, the
 * lock that excludes a second writer, and creating the tables (`postgres-tables.ts`).
 */
import { Socket } from 'node:net'
import type { Client } from 'pg'
import { invariant, MusigError } from '../../base/errors.js'
import { postgresSettings } from './postgres-settings.js'
import { columnsOf, KEY_NAMES, statementsOf, storedText } from './postgres-tables.js'
import type { HeldRecord, Sink, SinkPosition, SinkRecord } from './sink-interface.js'
import type { UrlSource } from './sink-url.js'

export interface PostgresOptions {
  url: UrlSource
  passwordFile: string | undefined
  /** The prefix of the sink's table names. */
  prefix: string
  /** The name of the connection, as the server shows it. */
  name: string
  clusterId: string
  cluster: string
  /** The statement timeout in milliseconds, enforced by both the client and the server. */
  statementMs?: number
}

const CONNECT_MS = 10_000
const STATEMENT_MS = 60_000
/** The maximum number of rows that one statement writes. */
const MAX_ROWS = 1000
const CLOSE_MS = 1_000
/**
 * TCP keepalive settings with which both ends detect a dead idle connection within two minutes. By
 * default, the server would hold the lock for hours.
 */
const KEEPALIVE = { idleS: 60, intervalS: 10, count: 3 } as const
/** The number of rows read per query. */
const PAGE = 5_000

interface PositionRow {
  version: number
  cluster_id: string
  transactions: string
  log_digest: string | null
}

export class PostgresSink implements Sink {
  readonly names = KEY_NAMES
  readonly #options: PostgresOptions
  readonly #sql: ReturnType<typeof statementsOf>
  readonly #statementMs: number
  #connection: { client: Client; socket: Socket } | undefined
  /**
   * The current limit of rows per statement. It is halved after a failed statement, because
   * triggers or a busy server can make each row slow.
   */
  #maxRows = MAX_ROWS

  constructor(options: PostgresOptions) {
    this.#options = options
    this.#statementMs = options.statementMs ?? STATEMENT_MS
    this.#sql = statementsOf(options.prefix)
  }

  async open(lost: (error: Error) => void): Promise<SinkPosition> {
    const client = await this.#connect(lost)
    await this.#lock(client)
    const { rows } = await client.query<{ there: boolean }>(this.#sql.isThere)
    if (!rows[0]?.there) await this.#migrate(client, 0)
    const found = await this.#position(client)
    if (found.version < this.#sql.migrations.length) await this.#migrate(client, found.version)
    return { count: Number(found.transactions), logDigest: found.log_digest }
  }

  async write(records: readonly SinkRecord[]): Promise<void> {
    for (let rest = records; rest.length > 0; ) {
      const [rows, startedAt] = [this.#maxRows, performance.now()]
      this.#maxRows = Math.ceil(rows / 2)
      await this.#insert(rest.slice(0, rows))
      const isQuick = performance.now() - startedAt < this.#statementMs / 4
      this.#maxRows = isQuick ? Math.min(MAX_ROWS, 2 * rows) : rows
      rest = rest.slice(rows)
    }
  }

  async #insert(records: readonly SinkRecord[]): Promise<void> {
    const [first, last] = [records[0], records.at(-1)]
    if (!first || !last) return
    const values = [first.index, last.index + 1, last.logDigest, ...columnsOf(records)]
    const { rowCount } = await this.#client.query({ name: 'write', text: this.#sql.write, values })
    if (rowCount !== records.length)
      throw new Error(`the sink’s position is no longer ${first.index}: another process has written to it`)
  }

  async *held(): AsyncIterable<readonly HeldRecord[]> {
    for (let from = 0; ; ) {
      const { rows } = await this.#client.query<{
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

  async close(): Promise<void> {
    const connection = this.#connection
    this.#connection = undefined
    if (!connection) return
    let timer: NodeJS.Timeout | undefined
    const late = new Promise((resolve) => {
      timer = setTimeout(resolve, CLOSE_MS)
    })
    await Promise.race([connection.client.end().catch(() => {}), late])
    clearTimeout(timer)
    // Closing the connection releases the lock, even while a query is pending.
    connection.socket.destroy()
  }

  get #client(): Client {
    invariant(this.#connection, 'a sink is opened before it is used')
    return this.#connection.client
  }

  async #connect(lost: (error: Error) => void): Promise<Client> {
    // Load the driver lazily, because only nodes with a PostgreSQL sink need it.
    const { default: pg } = await import('pg')
    const { host, port, user, database, password, ssl } = await postgresSettings(this.#options)
    const socket = new Socket()
    const client = new pg.Client({
      host,
      port,
      ...(user !== undefined && { user }),
      ...(database !== undefined && { database }),
      ...(password !== undefined && { password }),
      ssl,
      stream: () => socket,
      connectionTimeoutMillis: CONNECT_MS,
      query_timeout: this.#statementMs,
      keepAlive: true,
      keepAliveInitialDelayMillis: 1000 * KEEPALIVE.idleS,
      application_name: `musig ${this.#options.name}`,
    })
    client.on('error', lost)
    client.on('end', () => lost(new Error('the connection to the server has ended')))
    this.#connection = { client, socket }
    await client.connect()
    // Override user and database settings that would weaken durability. They are not sent in the
    // startup packet, because PgBouncer rejects a startup packet with such settings.
    const { idleS, intervalS, count } = KEEPALIVE
    const settings = {
      synchronous_commit: 'on',
      statement_timeout: this.#statementMs,
      tcp_keepalives_idle: idleS,
      tcp_keepalives_interval: intervalS,
      tcp_keepalives_count: count,
    }
    await client.query(
      Object.entries(settings)
        .map(([name, value]) => `SET ${name} TO ${value}`)
        .join(';'),
    )
    const { rows } = await client.query<{ encoding: string }>(`SELECT current_setting('server_encoding') AS encoding`)
    const encoding = rows[0]?.encoding
    if (encoding !== 'UTF8')
      throw new MusigError(
        'CHECK_FAILED',
        `the sink’s database has the encoding ${encoding}, which cannot hold all keys: it must be UTF8`,
      )
    return client
  }

  /** Takes the sink's advisory lock. Throws `BUSY`, naming the holder, if the lock is taken. */
  async #lock(client: Client): Promise<void> {
    // Advisory locks are scoped to a database, not to a schema, so the key includes the schema.
    const key = `hashtextextended('musig sink ' || coalesce(current_schema(), '') || '.' || $1, 0)`
    const { rows } = await client.query<{ locked: boolean }>(`SELECT pg_try_advisory_lock(${key}) AS locked`, [
      this.#options.prefix,
    ])
    if (rows[0]?.locked) return
    const holders = await client.query<{ pid: number; application_name: string | null; client_addr: string | null }>(
      `SELECT l.pid, a.application_name, a.client_addr::text FROM pg_locks l LEFT JOIN pg_stat_activity a USING (pid)
       WHERE l.locktype = 'advisory' AND l.granted AND l.database = (SELECT oid FROM pg_database WHERE datname = current_database())
         AND (l.classid::bigint << 32 | l.objid::bigint) = ${key}`,
      [this.#options.prefix],
    )
    const [holder] = holders.rows
    const who = holder
      ? `${holder.application_name || 'a process'}${holder.client_addr ? ` at ${holder.client_addr}` : ''}, server process ${holder.pid}`
      : 'another process'
    throw new MusigError('BUSY', `${who} is writing to the sink’s tables ${this.#options.prefix}_*`)
  }

  /** Reads the sink's position. Throws `CHECK_FAILED` if this sink cannot use the tables. */
  async #position(client: Client): Promise<PositionRow> {
    const { clusterId, prefix } = this.#options
    const { rows } = await client.query<PositionRow>(this.#sql.position)
    const [row] = rows
    const tableError = (problem: string) => new MusigError('CHECK_FAILED', `the sink’s tables ${prefix}_* ${problem}`)
    if (!row) throw tableError(`do not record a position: the only row of ${prefix}_sink is missing`)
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
