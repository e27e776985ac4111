/**
 * The connection of a PostgreSQL sink: its settings and timeouts, the lock that excludes a second
 * writer, and the number of rows per statement.
 */
import { Socket } from 'node:net'
import type { Client } from 'pg'
import { invariant, MusigError } from '../../../base/errors.js'
import { within } from '../../../system/within.js'
import { allowDistantServers } from './distant-servers.js'
import { connectWithChannelBinding } from './postgres-channel-binding.js'
import { postgresSettings } from './postgres-settings.js'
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
export const MAX_ROWS = 1000
const CLOSE_MS = 1_000
const PROGRAM_LIMIT_EXCEEDED = '54000'
/**
 * TCP keepalive settings with which both ends detect a dead idle connection within two minutes. By
 * default, the server would hold the lock for hours.
 */
const KEEPALIVE = { idleS: 60, intervalS: 10, count: 3 } as const

export class PostgresConnection {
  readonly #statementMs: number
  #connection: { client: Client; socket: Socket } | undefined
  /**
   * The current limit of rows per statement. It is halved after a failed statement, because
   * triggers or a busy server can make each row slow.
   */
  #maxRows = MAX_ROWS

  /** `lock.tables` describes what the lock protects, for error messages. */
  constructor(
    private readonly options: PostgresOptions,
    private readonly lock: { name: string; tables: string },
  ) {
    this.#statementMs = options.statementMs ?? STATEMENT_MS
  }

  /** Connects as the only writer. Calls `lost` if the connection ends later. */
  async open(lost: (error: Error) => void): Promise<Client> {
    const client = await this.#connect(lost)
    await this.#lock(client)
    return client
  }

  /** Passes the rows to `write` in groups that the server can write within the timeout. */
  async writeInGroups<Row>(rows: readonly Row[], write: (group: readonly Row[]) => Promise<unknown>): Promise<void> {
    for (let rest = rows; rest.length > 0; ) {
      const [limit, startedAt] = [this.#maxRows, performance.now()]
      const group = rest.slice(0, limit)
      this.#maxRows = Math.ceil(group.length / 2)
      await write(group).catch(explainIndexLimit)
      // A smaller group does not show that the server could write more than the limit.
      const mayGrow = group.length === limit && performance.now() - startedAt < this.#statementMs / 4
      this.#maxRows = mayGrow ? Math.min(MAX_ROWS, 2 * limit) : limit
      rest = rest.slice(limit)
    }
  }

  async close(): Promise<void> {
    const connection = this.#connection
    this.#connection = undefined
    if (!connection) return
    await within(connection.client.end(), CLOSE_MS).catch(() => {})
    // Closing the connection releases the lock, even while a query is pending.
    connection.socket.destroy()
  }

  get client(): Client {
    invariant(this.#connection, 'a sink is opened before it is used')
    return this.#connection.client
  }

  async #connect(lost: (error: Error) => void): Promise<Client> {
    // Load the driver lazily, because only nodes with a PostgreSQL sink need it.
    const { default: pg } = await import('pg')
    const given = await postgresSettings(this.options)
    const { host, port, user, database, password, ssl, channelBinding, options } = given
    allowDistantServers()
    const socket = new Socket()
    const client = new pg.Client({
      host,
      port,
      ...(user !== undefined && { user }),
      ...(database !== undefined && { database }),
      ...(password !== undefined && { password }),
      ...(options !== undefined && { options }),
      ssl,
      enableChannelBinding: channelBinding !== undefined,
      stream: () => socket,
      connectionTimeoutMillis: given.connectMs ?? CONNECT_MS,
      query_timeout: this.#statementMs,
      keepAlive: true,
      keepAliveInitialDelayMillis: 1000 * KEEPALIVE.idleS,
      application_name: given.applicationName ?? `musig ${this.options.name}`,
    })
    client.on('error', lost)
    client.on('end', () => lost(new Error('the connection to the server has ended')))
    this.#connection = { client, socket }
    await (channelBinding === 'require' ? connectWithChannelBinding(client) : client.connect())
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
      this.lock.name,
    ])
    if (rows[0]?.locked) return
    const holders = await client.query<{ pid: number; application_name: string | null; client_addr: string | null }>(
      `SELECT l.pid, a.application_name, a.client_addr::text FROM pg_locks l LEFT JOIN pg_stat_activity a USING (pid)
       WHERE l.locktype = 'advisory' AND l.granted AND l.database = (SELECT oid FROM pg_database WHERE datname = current_database())
         AND (l.classid::bigint << 32 | l.objid::bigint) = ${key}`,
      [this.lock.name],
    )
    const [holder] = holders.rows
    const who = holder
      ? `${holder.application_name || 'a process'}${holder.client_addr ? ` at ${holder.client_addr}` : ''}, server process ${holder.pid}`
      : 'another process'
    throw new MusigError('BUSY', `${who} is writing to the sink’s tables ${this.lock.tables}`)
  }
}

/** Adds the way out to the error of a user's index that cannot hold a long value. */
function explainIndexLimit(error: unknown): never {
  if (!(error instanceof Error) || !('code' in error) || error.code !== PROGRAM_LIMIT_EXCEEDED) throw error
  if (!/index/i.test(error.message)) throw error
  throw new Error(`${error.message}; replace that index with one USING hash, or on left(…, 200)`, { cause: error })
}
