// time limit: 240 s
// runs in CI
/**
 * The postgres sink against a real server: the compliance suite, rows, write access, outages and
 * status reports.
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { utf8 } from '../../../../src/lib/base/bytes.js'
import { sha256OfText } from '../../../../src/lib/base/hash.js'
import { SeededRandom } from '../../../../src/lib/base/prng.js'
import { PostgresSink } from '../../../../src/lib/node/replica/sinks/postgres-sink.js'
import { readSinks } from '../../../../src/lib/node/replica/sinks/sink-flag-parser.js'
import type { SinkStatus } from '../../../../src/lib/protocol/contract/status.js'
import { longTestOf } from '../../../long-run.js'
import { skipped } from '../../../skip.js'
import { until } from '../../../until.js'
import { batchOf, CLUSTER_ID, history, TestNode, transaction } from './history.js'
import { hasOpenssl, OwnAuthority } from './own-authority.js'
import { noBouncer, PgBouncer } from './pgbouncer.js'
import { noServer, PostgresServer } from './postgres-server.js'
import { assertFollows, caughtUp, feedOf, hasAll, type ReadBack, sinkCompliance } from './sink-compliance.js'

const test = suite('postgres')
const longTest = longTestOf(test)
const reason = noServer()
let server: PostgresServer
const folder = mkdtempSync(join(tmpdir(), 'musig-test-'))

test.before(async () => {
  server = await PostgresServer.start()
})

test.after(async () => {
  await server?.remove()
  rmSync(folder, { recursive: true, force: true })
})

let places = 0
const fresh = (): string => `t${places++}`
const sinkAt = (prefix: string, clusterId = CLUSTER_ID, database?: string) =>
  new PostgresSink({
    url: { type: 'given', url: server.url(database) },
    passwordFile: undefined,
    prefix,
    name: prefix,
    clusterId,
    cluster: 'test',
  })

async function read(prefix: string): Promise<ReadBack[]> {
  const rows = await server.query<{ index: string; tx_id: string; position: Record<string, number> }>(
    `SELECT index, tx_id, position FROM ${prefix}_transactions ORDER BY index`,
  )
  return rows.map(({ index, tx_id, position }) => ({ index: Number(index), txId: tx_id, position }))
}

sinkCompliance(test, 'postgres', {
  fresh: async () => fresh(),
  open: (prefix: string) => sinkAt(prefix),
  read,
  merges: true,
  locks: true,
})

async function fed(prefix: string, node: TestNode): Promise<void> {
  const feed = feedOf(sinkAt(prefix), node)
  await caughtUp(feed)
  await feed.stop(2000)
}

async function refusal(
  prefix: string,
  node: TestNode,
  clusterId = CLUSTER_ID,
  database?: string,
): Promise<string | null> {
  const feed = feedOf(sinkAt(prefix, clusterId, database), node)
  await until('it stops', () => feed.status.state === 'stopped')
  await feed.stop(2000)
  return feed.status.lastError
}

test('a row contains the whole record, in types that suit queries', async () => {
  const prefix = fresh()
  const payload = new TextEncoder().encode('{"to":"bob","amount":10}')
  const one = { ...transaction(['acct:alice', 'acct:bob'], payload), client: new Uint8Array(32).fill(7) }
  const batch = batchOf([one, transaction([], Uint8Array.of(0, 255))])
  const node = new TestNode().execute([batch])
  await fed(prefix, node)
  const rows = await server.query(
    `SELECT index, tx_id, batch_id, index_in_batch, position, keys, client, encode(payload, 'hex') AS payload, json, receipt, path, ballot,
       extract(epoch FROM time)::bigint AS time FROM ${prefix}_transactions ORDER BY index`,
  )
  const shared = { batch_id: batch.id, path: 'slow', ballot: '2', time: '1700000000' }
  assert.equal(rows, [
    {
      index: '0',
      tx_id: node.log.idAt(0),
      ...shared,
      index_in_batch: 0,
      position: { 'acct:alice': 1, 'acct:bob': 1 },
      keys: ['acct:alice', 'acct:bob'],
      client: '07'.repeat(32),
      payload: Buffer.from(payload).toString('hex'),
      json: { to: 'bob', amount: 10 },
      receipt: { ok: true, result: 0 },
    },
    {
      index: '1',
      tx_id: node.log.idAt(1),
      ...shared,
      index_in_batch: 1,
      position: {},
      keys: [],
      client: null,
      payload: '00ff',
      json: null,
      receipt: { ok: true, result: 1 },
    },
  ])
  const [sink] = await server.query(
    `SELECT version, cluster_id, cluster, transactions, length(log_digest) AS digest FROM ${prefix}_sink`,
  )
  assert.equal(sink, { version: 1, cluster_id: CLUSTER_ID, cluster: 'test', transactions: '2', digest: 64 })
})

test('data that jsonb or text cannot hold does not stop the sink: odd characters are escaped, and a deep receipt becomes text', async () => {
  const prefix = fresh()
  const node = new TestNode()
  const results = [
    'a\0b',
    { 'k\0': 1 },
    '\ud800',
    Array.from({ length: 600 }).reduce<unknown>((inner) => [inner], 'deep'),
    'fine',
  ]
  node.executor.machine.apply = () => ({ ok: true, result: results.shift() })
  for (let i = 0; i < 5; i++)
    node.execute([batchOf([transaction([`key\0${i}`], new TextEncoder().encode('"\\u0000"'))])])
  await fed(prefix, node)
  const rows = await server.query<{ keys: string[]; json: unknown; receipt: unknown }>(
    `SELECT keys, json, receipt FROM ${prefix}_transactions ORDER BY index`,
  )
  assert.equal(
    rows.map(({ keys, json }) => [keys, json]),
    [0, 1, 2, 3, 4].map((i) => [[`key␀0${i}`], '␀0']),
  )
  const receipts = rows.map(({ receipt }) => receipt)
  assert.equal(receipts[0], { ok: true, result: 'a␀0b' })
  assert.equal(
    receipts.map((receipt) => typeof receipt),
    ['object', 'object', 'object', 'string', 'object'],
  )
  assert.equal(receipts[1], { ok: true, result: { 'k␀0': 1 } })
  assert.equal(receipts[2], { ok: true, result: '␀d800' })
  assert.equal(receipts[4], { ok: true, result: 'fine' })
})

test('every character gets through, in keys, payloads and receipts', async () => {
  const prefix = fresh()
  const texts = Array.from({ length: 1024 }, (_, i) =>
    String.fromCharCode(...Array.from({ length: 64 }, (_, j) => 64 * i + j)),
  ).filter((text) => !/\p{Surrogate}/u.test(text))
  const node = new TestNode()
  const results = [...texts]
  node.executor.machine.apply = () => ({ ok: true, result: results.shift() })
  node.execute([
    batchOf(texts.map((text) => transaction([`k${text}😀`], new TextEncoder().encode(JSON.stringify(text))))),
  ])
  await fed(prefix, node)
  const rows = await server.query<{ keys: string[]; json: unknown; receipt: unknown }>(
    `SELECT keys, json, receipt FROM ${prefix}_transactions ORDER BY index`,
  )
  texts.forEach((text, i) => {
    const json = text.replace('\0', '␀0')
    const key = text.replace('␀', '␀␀').replace('\0', '␀0')
    assert.equal(rows[i], { keys: [`k${key}😀`], json, receipt: { ok: true, result: json } })
  })
})

test('a node that compares rows of 0.1.0, which stored NUL and U+FFFD in a key alike, continues', async () => {
  const prefix = fresh()
  const all = ['b\0', 'b\ufffd', 'b\ufffd', '␀'].map((key) => batchOf([transaction([key])]))
  all.push(batchOf([transaction(['b\0', 'b\ufffd', '␀']), transaction(['b\0']), transaction(['b\ufffd'])]))
  const node = new TestNode().execute(all.slice(0, -1)).execute(all.slice(-1))
  await fed(prefix, node)
  await server.query(`UPDATE ${prefix}_transactions SET position = replace(replace(position::text, '␀0', '\ufffd'), '␀␀', '␀')::jsonb;
    UPDATE ${prefix}_sink SET log_digest = NULL`)
  assert.equal((await read(prefix)).at(-2)?.position, { 'b\ufffd': 2 })
  // A node that reaches these rows later must not mistake them for another history either.
  const late = new TestNode().execute(all.slice(1, 3))
  const feed = feedOf(sinkAt(prefix), late)
  await until('it compares', () => feed.status.state !== 'connecting')
  assert.is(feed.status.state, 'waiting')
  late.execute([...all.slice(0, 1), ...all.slice(3)])
  await caughtUp(feed)
  await feed.stop(2000)
})

test('the sink rejects tables of another cluster, of a newer version or without their single row, and a non-UTF-8 database', async () => {
  const node = new TestNode().execute(history(3, 2, new SeededRandom('refuse')))
  const prefix = fresh()
  await fed(prefix, node)
  assert.match(
    (await refusal(prefix, node, 'ab'.repeat(32))) ?? '',
    /the sink’s tables t\d+_\* hold the transactions of another cluster \([0-9a-f]{16}…\); give another prefix=/,
  )
  await server.query(`UPDATE ${prefix}_sink SET version = 9`)
  assert.match(
    (await refusal(prefix, node)) ?? '',
    /have schema version 9, but this musig supports only up to 1: upgrade musig/,
  )
  await server.query(`DELETE FROM ${prefix}_sink`)
  assert.match((await refusal(prefix, node)) ?? '', /do not record a position/)
  await server.query(`CREATE DATABASE latin ENCODING 'LATIN1' TEMPLATE template0`)
  assert.match((await refusal(fresh(), node, CLUSTER_ID, 'latin')) ?? '', /has the encoding LATIN1/)
})

test('if rows were deleted, the sink resumes at its position, and reports the gap if it has to compare', async () => {
  const random = new SeededRandom('removed')
  const prefix = fresh()
  const node = new TestNode().execute(history(10, 2, random))
  await fed(prefix, node)
  await server.query(`DELETE FROM ${prefix}_transactions WHERE index < 5`)
  node.execute(history(3, 2, random))
  await fed(prefix, node)
  assert.equal(
    (await read(prefix)).map(({ index }) => index),
    [5, 6, 7, 8, 9, 10, 11, 12],
  )
  await server.query(`UPDATE ${prefix}_sink SET log_digest = NULL`)
  assert.match(
    (await refusal(prefix, node)) ?? '',
    /holds only 8 of its 13 transactions, so it cannot be compared with this node’s log/,
  )
})

test('a database that was restored to an older state receives the missing rows', async () => {
  const random = new SeededRandom('older')
  const prefix = fresh()
  const node = new TestNode().execute(history(10, 2, random))
  await fed(prefix, node)
  await server.query(`CREATE TABLE ${prefix}_kept AS SELECT * FROM ${prefix}_sink`)
  node.execute(history(10, 2, random))
  const feed = feedOf(sinkAt(prefix), node)
  await caughtUp(feed)
  assert.is(feed.deliveredCount, 20)
  await server.query(`DELETE FROM ${prefix}_transactions WHERE index >= 10`)
  await server.query(
    `UPDATE ${prefix}_sink SET (transactions, log_digest) = (SELECT transactions, log_digest FROM ${prefix}_kept)`,
  )
  node.execute(history(1, 2, random))
  await caughtUp(feed)
  await feed.stop(2000)
  assertFollows(await read(prefix), node)
})

test('an idle sink notices a restore and a dropped table, and waits for a restore that runs in steps', async () => {
  const random = new SeededRandom('idle')
  const prefix = fresh()
  const node = new TestNode().execute(history(3, 2, random))
  await fed(prefix, node)
  await server.runTool('pg_dump', '-t', `${prefix}_*`, '-Fc', '-f', 'night.dump')
  node.execute(history(3, 2, random))
  const feed = feedOf(sinkAt(prefix), node)
  const failsWith = (text: string) => until(text, () => feed.status.lastError?.includes(text) === true)
  const isComplete = () => until('all rows are back', async () => (await read(prefix)).length === 6 && hasAll(feed))
  await caughtUp(feed)
  await server.runTool('pg_restore', '--clean', '--single-transaction', 'night.dump')
  await isComplete()
  await server.query(`DROP TABLE ${prefix}_transactions`)
  await failsWith(`${prefix}_transactions is missing`)
  await server.runTool(
    'pg_restore',
    '--clean',
    '--if-exists',
    '--single-transaction',
    '--section=pre-data',
    'night.dump',
  )
  await failsWith('being restored')
  await feed.stop(2000)
  await server.runTool('pg_restore', '--section=data', '--section=post-data', 'night.dump')
  await fed(prefix, node)
  assertFollows(await read(prefix), node)
})

test('the indexes that the manual advises accept a long field, and another one is explained', async () => {
  const prefix = fresh()
  await fed(prefix, new TestNode())
  const page = readFileSync(new URL('../../../../docs/building/data.md', import.meta.url), 'utf8')
  const advised = page.match(/^CREATE INDEX .*/gm) ?? []
  assert.is(advised.length, 4)
  await server.query(advised.join('').replaceAll('musig_', `${prefix}_`))
  await server.query(`CREATE INDEX ${prefix}_plain ON ${prefix}_transactions ((json->>'ref'))`)
  const long = Array.from({ length: 100 }, (_, i) => sha256OfText(String(i))).join('')
  const payloads = [{ ref: long, [long]: 1 }, { ref: [long] }, { ref: 7 }, long]
  const node = new TestNode().execute([batchOf(payloads.map((json) => transaction(['k'], utf8(JSON.stringify(json)))))])
  const feed = feedOf(sinkAt(prefix), node)
  await until('it fails', () => feed.status.state === 'failing')
  assert.match(feed.status.lastError ?? '', /index row .*; replace that index/)
  await server.query(`DROP INDEX ${prefix}_plain`)
  await caughtUp(feed)
  await feed.stop(2000)
})

test('an external change of the position is detected, and nothing is written after an unexpected position', async () => {
  const random = new SeededRandom('moved')
  const prefix = fresh()
  const node = new TestNode().execute(history(5, 2, random))
  const told: (string | null)[] = []
  const feed = feedOf(sinkAt(prefix), node, ({ lastError }) => told.push(lastError))
  await caughtUp(feed)
  await server.query(`UPDATE ${prefix}_sink SET transactions = 4`)
  node.execute(history(1, 2, random))
  await until('it notices', () =>
    told.some((line) => line?.includes('the sink’s position is no longer 5: another process has written to it')),
  )
  // Stop the feeder, because this test does not cover what it would read on its next attempt.
  await feed.stop(2000)
  await server.query(`UPDATE ${prefix}_sink SET transactions = 5`)
  await fed(prefix, node)
  assertFollows(await read(prefix), node)
})

test('user and database settings do not reduce durability, and a dead connection is detected', async () => {
  const prefix = fresh()
  const node = new TestNode().execute(history(1, 1, new SeededRandom('settings')))
  await fed(prefix, new TestNode())
  await server.query(`ALTER ROLE musig SET synchronous_commit TO off;
    CREATE FUNCTION ${prefix}_note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
      INSERT INTO ${prefix}_seen VALUES (current_setting('synchronous_commit'), current_setting('tcp_keepalives_idle')); RETURN NULL; END $$;
    CREATE TABLE ${prefix}_seen (commit text, idle text);
    CREATE TRIGGER note AFTER INSERT ON ${prefix}_transactions FOR EACH STATEMENT EXECUTE FUNCTION ${prefix}_note()`)
  await fed(prefix, node)
  await server.query('ALTER ROLE musig RESET synchronous_commit')
  assert.equal(await server.query(`SELECT * FROM ${prefix}_seen`), [{ commit: 'on', idle: '60' }])
})

longTest(
  'with a read-only database the status reports the error, nothing is partly written, and all rows arrive once it is writable',
  async () => {
    const random = new SeededRandom('read-only')
    const prefix = fresh()
    const node = new TestNode().execute(history(5, 2, random))
    const told: (string | null)[] = []
    const feed = feedOf(sinkAt(prefix), node, ({ lastError }) => told.push(lastError))
    await caughtUp(feed)
    // A session keeps the settings that it started with.
    const cut = () =>
      server.query(`SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'musig ${prefix}'`)
    await server.query('ALTER ROLE musig SET default_transaction_read_only TO on')
    await cut()
    try {
      node.execute(history(5, 2, random))
      await until('it says so', () => told.includes('cannot execute INSERT in a read-only transaction'))
      assert.is(feed.deliveredCount, 5)
      assert.is((await read(prefix)).length, 5)
    } finally {
      await server.query('BEGIN READ WRITE; ALTER ROLE musig RESET default_transaction_read_only; COMMIT')
    }
    await cut()
    await caughtUp(feed)
    await feed.stop(2000)
    assertFollows(await read(prefix), node)
  },
)

/** Connects over TLS with `parameters`. Returns the error, or whether the session was encrypted. */
async function overTls(host: string, parameters: string, node: TestNode): Promise<string | boolean | undefined> {
  const prefix = fresh()
  const [spec] = await readSinks([
    `${server.url().replace('127.0.0.1', host)}?${parameters},prefix=${prefix},name=${prefix}`,
  ])
  if (spec?.type !== 'postgres') throw new Error('a postgres sink')
  const feed = feedOf(new PostgresSink({ ...spec, clusterId: CLUSTER_ID, cluster: 'test' }), node)
  await until('it is fed, or not', () => feed.status.state === 'failing' || hasAll(feed))
  const { lastError } = feed.status
  const [session] = await server.query<{ ssl: boolean }>(
    'SELECT ssl FROM pg_stat_ssl JOIN pg_stat_activity USING (pid) WHERE application_name = $1',
    [`musig ${prefix}`],
  )
  await feed.stop(2000)
  const [made] = await server.query<{ name: string | null }>('SELECT to_regclass($1) AS name', [`${prefix}_sink`])
  assert.is(made?.name === null, lastError !== null, 'refused is nothing sent')
  return lastError ?? session?.ssl
}

if (hasOpenssl()) {
  longTest(
    'TLS: a server is trusted only if its certificate names it and is from the given authority; other servers receive nothing',
    async () => {
      const node = new TestNode().execute(history(3, 2, new SeededRandom('tls')))
      assert.is(await overTls('127.0.0.1', 'sslmode=require', node), 'The server does not support SSL connections')
      const [own, other] = [new OwnAuthority(), new OwnAuthority()]
      try {
        await server.useTls(own.certify('DNS:localhost'))
        const full = (root: string) => `sslmode=verify-full&sslrootcert=${root}`
        assert.is(await overTls('localhost', full(own.root), node), true)
        assert.match(
          String(await overTls('localhost', full(other.root), node)),
          /unable to verify the first certificate|self-signed certificate/,
        )
        assert.match(
          String(await overTls('localhost', 'sslmode=verify-full', node)),
          /unable to verify the first certificate|self-signed certificate/,
        )
        assert.match(
          String(await overTls('127.0.0.1', full(own.root), node)),
          /IP: 127\.0\.0\.1 is not in the cert's list/,
        )
        assert.is(await overTls('127.0.0.1', 'sslmode=require', node), true)
        await server.useTls(own.certify('IP:127.0.0.1'))
        assert.is(await overTls('127.0.0.1', full(own.root), node), true)
        assert.match(String(await overTls('localhost', full(own.root), node)), /Host: localhost\. is not/)
        assert.is(await overTls('localhost', 'sslmode=disable', node), false)
      } finally {
        own.remove()
        other.remove()
      }
    },
  )
} else skipped(1, 'there is no openssl on this machine', 'openssl')

longTest(
  'if the server stops, crashes or hangs, the status reports it, and all rows arrive once it is back',
  async () => {
    const random = new SeededRandom('outage')
    const prefix = fresh()
    const node = new TestNode().execute(history(5, 2, random))
    const told: SinkStatus[] = []
    const feed = feedOf(sinkAt(prefix), node, (status) => told.push(status))
    await caughtUp(feed)
    for (const mode of ['immediate', 'kill', 'fast'] as const) {
      await server.stop(mode)
      await until('an idle sink notices', () => feed.status.state === 'failing')
      node.execute(history(5, 2, random))
      assert.is(feed.status.behind, 5)
      await server.up()
      await caughtUp(feed)
    }
    server.pause('SIGSTOP')
    node.execute(history(5, 2, random))
    await new Promise((resolve) => setTimeout(resolve, 200))
    server.pause('SIGCONT')
    await caughtUp(feed)
    await feed.stop(2000)
    assertFollows(await read(prefix), node)
    assert.ok(told.every(({ lastError }) => !lastError?.includes('undefined')))
  },
)

longTest('a statement that waits for the lock of another session does not prevent the sink from stopping', async () => {
  const random = new SeededRandom('lock')
  const prefix = fresh()
  const node = new TestNode().execute(history(5, 2, random))
  const feed = feedOf(sinkAt(prefix), node)
  await caughtUp(feed)
  const blocked = server.query(`BEGIN; LOCK TABLE ${prefix}_sink IN EXCLUSIVE MODE; SELECT pg_sleep(3); COMMIT`)
  await until(
    'it is locked',
    async () =>
      (
        await server.query(
          `SELECT 1 FROM pg_locks WHERE mode = 'ExclusiveLock' AND relation = '${prefix}_sink'::regclass`,
        )
      ).length > 0,
  )
  node.execute(history(5, 2, random))
  await feed.stop(100)
  await blocked
  await fed(prefix, node)
  assertFollows(await read(prefix), node)
})

longTest('with a slow row trigger the sink writes smaller groups, and eventually all rows', async () => {
  const prefix = fresh()
  await fed(prefix, new TestNode())
  await server.query(
    `CREATE FUNCTION ${prefix}_slow() RETURNS trigger AS 'BEGIN PERFORM pg_sleep(0.01); RETURN NEW; END' LANGUAGE plpgsql`,
  )
  await server.query(
    `CREATE TRIGGER slow BEFORE INSERT ON ${prefix}_transactions FOR EACH ROW EXECUTE FUNCTION ${prefix}_slow()`,
  )
  const node = new TestNode().execute(history(400, 3, new SeededRandom(1)))
  const url = { type: 'given' as const, url: server.url() }
  const feed = feedOf(
    new PostgresSink({
      url,
      passwordFile: undefined,
      prefix,
      name: prefix,
      clusterId: CLUSTER_ID,
      cluster: 'test',
      statementMs: 1500,
    }),
    node,
  )
  await caughtUp(feed)
  await feed.stop(2000)
  assert.equal(
    (await read(prefix)).map(({ txId }) => txId),
    Array.from({ length: 400 }, (_, i) => node.log.idAt(i)),
  )
})

test('a user that may write to the tables but not create tables can feed them', async () => {
  const prefix = fresh()
  const node = new TestNode().execute(history(5, 2, new SeededRandom('role')))
  await fed(prefix, new TestNode())
  await server.query(`CREATE ROLE feeder LOGIN; REVOKE CREATE ON SCHEMA public FROM PUBLIC; GRANT SELECT, INSERT ON ${prefix}_transactions TO feeder;
    GRANT SELECT, UPDATE ON ${prefix}_sink TO feeder`)
  const url = server.url().replace('musig@', 'feeder@')
  const sink = new PostgresSink({
    url: { type: 'given', url },
    passwordFile: undefined,
    prefix,
    name: 'x',
    clusterId: CLUSTER_ID,
    cluster: 'test',
  })
  const feed = feedOf(sink, node)
  await caughtUp(feed)
  await feed.stop(2000)
  assertFollows(await read(prefix), node)
})

if (noBouncer === undefined) {
  longTest('behind PgBouncer in session mode the sink is fed, and its lock holds until the sink stops', async () => {
    const bouncer = await PgBouncer.start(server.port)
    try {
      const prefix = fresh()
      const node = new TestNode().execute(history(5, 2, new SeededRandom('bouncer')))
      const url = { type: 'given' as const, url: server.url().replace(`:${server.port}/`, `:${bouncer.port}/`) }
      const options = {
        url,
        passwordFile: undefined,
        prefix,
        name: prefix,
        clusterId: CLUSTER_ID,
        cluster: 'test',
        statementMs: 500,
      }
      const told: (string | null)[] = []
      const first = feedOf(new PostgresSink(options), node, ({ lastError }) => told.push(lastError))
      await until(`it is fed: ${told}`, () => hasAll(first))
      const second = feedOf(new PostgresSink(options), node)
      await until('the second one waits', () => second.status.state === 'waiting')
      await first.stop(2000)
      await caughtUp(second)
      // A slow statement is also cancelled by the server, not only abandoned by the client.
      await server.query(`CREATE FUNCTION ${prefix}_slow() RETURNS trigger AS 'BEGIN PERFORM pg_sleep(3600); RETURN NEW; END' LANGUAGE plpgsql;
        CREATE TRIGGER slow BEFORE INSERT ON ${prefix}_transactions FOR EACH ROW EXECUTE FUNCTION ${prefix}_slow()`)
      node.execute(history(1, 1, new SeededRandom('slow')))
      await until('it fails', () => second.status.state === 'failing')
      await second.stop(2000)
      await until(
        'no statement is left',
        async () =>
          (
            await server.query(
              `SELECT 1 FROM pg_stat_activity WHERE query LIKE 'WITH moved%${prefix}%' AND state = 'active'`,
            )
          ).length === 0,
      )
    } finally {
      await bouncer.remove()
    }
  })
} else skipped(1, noBouncer, 'pgbouncer')

test('the password can come from a file, the environment or a URL in a file, and is never revealed', async () => {
  const secret = 's3cret/with:odd@characters'
  const guarded = await PostgresServer.start(secret)
  try {
    const node = new TestNode().execute(history(3, 2, new SeededRandom('password')))
    const file = (name: string, text: string) => {
      writeFileSync(join(folder, name), text, { mode: 0o600 })
      return join(folder, name)
    }
    const withPassword = guarded.url().replace('musig@', `musig:${encodeURIComponent(secret)}@`)
    const texts = [
      `${guarded.url()},prefix=a,password-file=${file('password', `${secret}\n`)}`,
      `postgres:@${file('url', `${withPassword}\n`)},prefix=b`,
      `${guarded.url()},prefix=c`,
    ]
    process.env['PGPASSWORD'] = secret
    for (const text of texts) {
      const [spec] = await readSinks([text])
      if (spec?.type !== 'postgres') throw new Error('a postgres sink')
      assert.not.match(JSON.stringify(spec), /s3cret/)
      const feed = feedOf(new PostgresSink({ ...spec, clusterId: CLUSTER_ID, cluster: 'test' }), node)
      await caughtUp(feed)
      await feed.stop(2000)
    }
    process.env['PGPASSWORD'] = 'wr0ng'
    const [wrong] = await readSinks([`${guarded.url()},prefix=d`])
    if (wrong?.type !== 'postgres') throw new Error('a postgres sink')
    const feed = feedOf(new PostgresSink({ ...wrong, clusterId: CLUSTER_ID, cluster: 'test' }), node)
    await until('it fails', () => feed.status.state === 'failing')
    assert.match(feed.status.lastError ?? '', /password authentication failed/)
    assert.not.match(JSON.stringify(feed.status), /wr0ng/)
    await feed.stop(2000)
  } finally {
    delete process.env['PGPASSWORD']
    await guarded.remove()
  }
})

if (reason === undefined) test.run()
else skipped(32, reason, 'postgres')
