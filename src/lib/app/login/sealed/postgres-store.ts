/** Keeps sealed values in PostgreSQL. Each change is one statement, so a slow upload holds no connection. */
import { randomUUID } from 'node:crypto'
import type { EventEmitter } from 'node:events'
import { setTimeout } from 'node:timers/promises'
import { MusigError, present, reasonOf } from '../../../base/errors.js'
import type { Envelope } from '../../client/sealed/sealer.js'
import { type Owner, ownerOf, type Sealed } from '../../machine/sealed/references.js'
import { SCHEMA, STOP_SAMPLING } from './postgres-schema.js'
import {
  ABANDONED_UPLOAD_MS,
  CHUNK_BYTES,
  HEAD_BYTES,
  type Head,
  MIN_CHARGED_BYTES,
  type SealedStore,
  type StoreLabel,
} from './store.js'

/** The tables that have rows of an owner. */
const OWNERS_TABLES = ['musig_sealed_uploads', 'musig_sealed', 'musig_sealed_pseudonyms']

/** A statement that fails with one of these codes has lost a race with another, and has changed nothing. */
const CONFLICTS = { '40001': 'serialization failure', '40P01': 'deadlock', '42P07': 'the table exists' }
const MAX_ATTEMPTS = 30

/** It writes where a value and a link would go, in one transaction, so nobody sees these rows. */
const WRITE_AND_UNDO = `DO $probe$ DECLARE issuer text := 'probe ' || pg_backend_pid(); probe text := '@' || issuer; BEGIN
  INSERT INTO musig_sealed VALUES (probe, probe, convert_to(repeat('0', ${MIN_CHARGED_BYTES}), 'UTF8'));
  INSERT INTO musig_sealed_pseudonyms VALUES (probe, probe);
  DELETE FROM musig_sealed WHERE sealed = probe;
  DELETE FROM musig_sealed_pseudonyms WHERE person = probe;
  DELETE FROM musig_sealed_usage WHERE name = issuer;
END $probe$`

/** A standby or a restarted server has another start time, and a restored label is another row. */
const INSTANCE = `SELECT concat_ws(' ', extract(epoch FROM pg_postmaster_start_time()), tableoid, xmin) AS instance
  FROM musig_sealed_label`

/** It stores nothing if an erasure or a crash of the database has removed a part. */
const JOIN_PARTS = `
  WITH parts AS (DELETE FROM musig_sealed_uploads WHERE upload = $1 RETURNING number, part)
  INSERT INTO musig_sealed (sealed, owner, envelope)
  SELECT $2::text, $3::text, coalesce(string_agg(part, '' ORDER BY number), '') || $4::bytea FROM parts HAVING count(*) = $5
  ON CONFLICT (sealed) DO UPDATE SET envelope = excluded.envelope, stored_at = now() RETURNING 1`

/** Keeps a company's sealed values in tables whose names begin with `musig_sealed`. `pool` is a `pg.Pool`. */
export function postgresStore(pool: {
  query(sql: string, values?: unknown[]): Promise<{ rows: unknown[] }>
}): SealedStore {
  // A restart of the database breaks the idle connections, which ends the process unless somebody listens.
  const events = pool as Partial<EventEmitter>
  events.on?.('error', () => {})

  async function rows<Row>(sql: string, ...values: unknown[]): Promise<Row[]> {
    for (let attempt = 1; ; attempt++) {
      try {
        return (await (values.length > 0 ? pool.query(sql, values) : pool.query(sql))).rows as Row[]
      } catch (error) {
        // All uploads add to one sum, so they collide if the database's default isolation is strict.
        if (attempt === MAX_ATTEMPTS || !Object.hasOwn(CONFLICTS, Object(error).code)) throw error
        await setTimeout(10 * attempt * Math.random())
      }
    }
  }

  async function readLabel(): Promise<StoreLabel | undefined> {
    const [row] = await rows<{ label: string }>('SELECT label FROM musig_sealed_label')
    return row && JSON.parse(row.label)
  }

  async function put(sealed: Sealed, chunks: Envelope['chunks'], upload: string): Promise<void> {
    const owner = ownerOf(sealed)
    let gathered: Uint8Array[] = []
    let [bytes, parts] = [0, 0]
    for await (const chunk of chunks) {
      gathered.push(chunk)
      bytes += chunk.length
      if (bytes < CHUNK_BYTES) continue
      const part = Buffer.concat(gathered)
      await rows('INSERT INTO musig_sealed_uploads VALUES ($1, $2, $3, $4)', upload, parts++, owner, part)
      gathered = []
      bytes = 0
    }
    const stored = await rows(JOIN_PARTS, upload, sealed, owner, Buffer.concat(gathered), parts)
    if (stored.length === 0) throw new Error('a part of the upload has been removed')
  }

  return {
    async open(label) {
      await rows(SCHEMA)
      // A database that is read-only or busy must still open. The probe tries again, and reports a failure.
      await rows(STOP_SAMPLING).catch(() => {})
      const known = await readLabel()
      if (known) return known
      await rows('INSERT INTO musig_sealed_label (label) VALUES ($1) ON CONFLICT DO NOTHING', JSON.stringify(label))
      return present(await readLabel(), 'the label of the store')
    },
    async relabel(label) {
      await rows('UPDATE musig_sealed_label SET label = $1', JSON.stringify(label))
    },
    async put(sealed, chunks) {
      const upload = randomUUID()
      try {
        await put(sealed, chunks, upload)
      } catch (error) {
        await rows('DELETE FROM musig_sealed_uploads WHERE upload = $1', upload)
        throw error
      }
    },
    async heads(values) {
      const sql = `SELECT sealed, length(envelope) AS bytes, substring(envelope FOR ${HEAD_BYTES}) AS start
        FROM musig_sealed WHERE sealed = ANY($1)`
      return new Map((await rows<Head & { sealed: Sealed }>(sql, values)).map(({ sealed, ...head }) => [sealed, head]))
    },
    async read(sealed, offset) {
      const sql = `SELECT substring(envelope FROM $2::int FOR ${CHUNK_BYTES}) AS part FROM musig_sealed WHERE sealed = $1`
      return (await rows<{ part: Uint8Array }>(sql, sealed, offset + 1))[0]?.part ?? new Uint8Array()
    },
    async delete(sealed) {
      await rows('DELETE FROM musig_sealed WHERE sealed = $1', sealed)
    },
    async erase(owner) {
      for (const table of OWNERS_TABLES) await rows(`DELETE FROM ${table} WHERE owner = $1`, owner)
    },
    async usage(name) {
      const [row] = await rows<{ bytes: string }>('SELECT bytes FROM musig_sealed_usage WHERE name = $1', name)
      return Number(row?.bytes ?? 0)
    },
    async owners() {
      const sql = OWNERS_TABLES.map((table) => `SELECT owner FROM ${table}`).join(' UNION ')
      return (await rows<{ owner: Owner }>(sql)).map(({ owner }) => owner)
    },
    valuesOf: (owner) =>
      rows(
        'SELECT sealed, 1000 * extract(epoch FROM stored_at)::float8 AS "storedAtMs" FROM musig_sealed WHERE owner = $1',
        owner,
      ),
    async link(person, proposed) {
      // A known person can then sign in while the database is read-only.
      const [known] = await rows<{ owner: Owner }>(
        'SELECT owner FROM musig_sealed_pseudonyms WHERE person = $1',
        person,
      )
      if (known) return known.owner
      const sql = `INSERT INTO musig_sealed_pseudonyms AS known VALUES ($1, $2)
        ON CONFLICT (person) DO UPDATE SET owner = known.owner RETURNING owner`
      return present((await rows<{ owner: Owner }>(sql, person, proposed))[0], 'the pseudonym').owner
    },
    async linkedAmong(accounts) {
      const sql = 'SELECT DISTINCT owner FROM musig_sealed_pseudonyms WHERE owner = ANY($1)'
      return (await rows<{ owner: Owner }>(sql, accounts)).map(({ owner }) => owner)
    },
    async probe() {
      await rows(WRITE_AND_UNDO)
      await rows(STOP_SAMPLING).catch((cause: unknown) => {
        const advice = 'start the server once as the owner of the tables, while no backup runs'
        const message = `cannot remove the samples of values from pg_stats: ${reasonOf(cause)}; ${advice}`
        throw new MusigError('STORE_FAILED', message, { cause })
      })
      const [row] = await rows<{ instance: string }>(INSTANCE)
      if (!row) throw new MusigError('STORE_FAILED', 'the table musig_sealed_label is empty; restore a backup')
      return row.instance
    },
    async removeAbandonedUploads() {
      await rows(`DELETE FROM musig_sealed_uploads WHERE upload IN (SELECT upload FROM musig_sealed_uploads
        GROUP BY upload HAVING max(stored_at) < now() - interval '${ABANDONED_UPLOAD_MS} milliseconds')`)
    },
  }
}
