/** A folder and a schema of PostgreSQL in which a store lives, with the accidents that an operator can have. */
import { copyFileSync, cpSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import pg from 'pg'
import { folderStore, postgresStore, type SealedStore } from '../../../src/app-login.js'
import { noServer, PostgresServer } from '../../node/replica/sinks/postgres-server.js'
import { skipped } from '../../skip.js'

/** Gets the names of the files or tables that a backup copies next, and yields them when their turn has come. */
export type CopyOrder = (names: string[]) => Iterable<string> | AsyncIterable<string>

export interface Place {
  newStore(): SealedStore
  /** Returns the function that restores the backup. */
  backUp(order?: CopyOrder): Promise<() => Promise<void>>
  /** Makes the store fail until `work` has ended. */
  whileDown(work: () => Promise<unknown>): Promise<void>
  /** Returns all accounts that any file or row names, without asking the store. */
  accounts(): Promise<Set<string>>
}

const accountsIn = (text: string) => new Set(text.match(/\b\w{1,40}@[a-z]+/g))

export class FolderPlace implements Place {
  #backups = 0

  constructor(private readonly folder: string) {}

  newStore(): SealedStore {
    return folderStore(this.folder)
  }

  async backUp(order: CopyOrder = (names) => names): Promise<() => Promise<void>> {
    const backup = `${this.folder}.${this.#backups++}`
    async function copy(from: string, to: string): Promise<void> {
      try {
        const names = readdirSync(from).sort()
        mkdirSync(to, 0o700)
        for await (const name of order(names)) await copy(join(from, name), join(to, name))
      } catch (error) {
        if (Object(error).code === 'ENOTDIR') copyFileSync(from, to)
        else if (Object(error).code !== 'ENOENT') throw error
      }
    }
    await copy(this.folder, backup)
    return async () => {
      // The old files stay until the new ones exist, so that these cannot get the same numbers.
      renameSync(this.folder, `${backup}.old`)
      mkdirSync(this.folder, 0o700)
      cpSync(backup, this.folder, { recursive: true })
      rmSync(`${backup}.old`, { recursive: true })
    }
  }

  async whileDown(work: () => Promise<unknown>): Promise<void> {
    renameSync(this.folder, `${this.folder}.away`)
    writeFileSync(this.folder, '')
    await work()
    rmSync(this.folder)
    renameSync(`${this.folder}.away`, this.folder)
  }

  async accounts(): Promise<Set<string>> {
    const entries = readdirSync(this.folder, { recursive: true, withFileTypes: true })
    const texts = entries.map((entry) => (entry.isFile() ? readFileSync(join(entry.parentPath, entry.name)) : ''))
    return accountsIn([...entries.map(({ name }) => name), ...texts].join(' '))
  }
}

const TABLES = ['musig_sealed', 'musig_sealed_label', 'musig_sealed_pseudonyms', 'musig_sealed_uploads']

class PostgresPlace implements Place {
  #backups = 0

  constructor(
    private readonly pool: pg.Pool,
    private readonly schema: string,
  ) {}

  newStore(): SealedStore {
    return postgresStore({ query: (sql, values) => this.pool.query(sql, values) })
  }

  async backUp(order: CopyOrder = (names) => names): Promise<() => Promise<void>> {
    const number = this.#backups++
    const copyOf = (table: string) => `copy_${number}_${table}`
    for await (const table of order([...TABLES]))
      await this.pool.query(`CREATE TABLE ${copyOf(table)} AS SELECT * FROM ${table}`)
    const inserts = TABLES.map((table) => `INSERT INTO ${table} SELECT * FROM ${copyOf(table)}`)
    return async () => {
      await this.pool.query(`TRUNCATE musig_sealed_usage, ${TABLES.join()}; ${inserts.join(';')}`)
    }
  }

  async whileDown(work: () => Promise<unknown>): Promise<void> {
    await this.pool.query(`ALTER SCHEMA ${this.schema} RENAME TO ${this.schema}_away`)
    await work()
    await this.pool.query(`ALTER SCHEMA ${this.schema}_away RENAME TO ${this.schema}`)
  }

  async accounts(): Promise<Set<string>> {
    const selects = [...TABLES, 'musig_sealed_usage'].map((table) => `SELECT one::text FROM ${table} AS one`)
    return accountsIn(JSON.stringify((await this.pool.query(selects.join(' UNION ALL '))).rows))
  }
}

/** Starts its server for the first place. */
export class PostgresPlaces {
  readonly #pools: pg.Pool[] = []
  #server: PostgresServer | undefined

  async newPlace(): Promise<Place> {
    if (!this.#server) {
      this.#server = await PostgresServer.start()
      await this.#server.query('ALTER SYSTEM SET fsync = off')
      await this.#server.query('SELECT pg_reload_conf()')
    }
    const schema = `place_${this.#pools.length}`
    const options = { connectionString: this.#server.url(), options: `-c search_path=${schema}`, max: 2 }
    // The server admits only 20 connections, and a test uses three places at a time.
    await this.#pools.at(-6)?.end()
    const pool = new pg.Pool(options).on('error', () => {})
    this.#pools.push(pool)
    await pool.query(`CREATE SCHEMA ${schema}`)
    return new PostgresPlace(pool, schema)
  }

  async remove(): Promise<void> {
    for (const pool of this.#pools.slice(-6)) await pool.end()
    await this.#server?.remove()
  }
}

export type NewPlace = (folder: string) => Place | Promise<Place>

/** Returns the kinds of places that this machine has, and counts `tests` as skipped without PostgreSQL. */
export function kindsOfPlaces(databases: PostgresPlaces, tests: number): [string, NewPlace][] {
  const kinds: [string, NewPlace][] = [['a folder', (folder) => new FolderPlace(folder)]]
  const reason = noServer()
  if (reason) skipped(tests, reason, 'postgres')
  else kinds.push(['PostgreSQL', () => databases.newPlace()])
  return kinds
}
