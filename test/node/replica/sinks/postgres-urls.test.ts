// runs in CI
/** The parameters of a PostgreSQL URL, against a real server with TLS. */
import { createPrivateKey } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { PostgresConnection } from '../../../../src/lib/node/replica/sinks/postgres-connection.js'
import { skipped } from '../../../skip.js'
import { hasOpenssl, OwnAuthority } from './own-authority.js'
import { noServer, PostgresServer } from './postgres-server.js'

const test = suite('PostgreSQL URLs')
const UNKNOWN_AUTHORITY = /unable to verify the first certificate|self-signed certificate/
let folder: string
let server: PostgresServer
let own: OwnAuthority
let other: OwnAuthority
let connections = 0

test.before(async () => {
  folder = mkdtempSync(join(tmpdir(), 'musig-test-'))
  own = new OwnAuthority()
  other = new OwnAuthority()
  server = await PostgresServer.start()
  await server.useTls(own.certify('DNS:localhost'))
  await server.query(`CREATE ROLE holder LOGIN; CREATE ROLE scram LOGIN PASSWORD 'secret'; CREATE ROLE plain LOGIN PASSWORD 'secret';
    SET password_encryption = md5; CREATE ROLE hashed LOGIN PASSWORD 'secret'`)
  const methods = { holder: 'trust clientcert=verify-ca', scram: 'scram-sha-256', plain: 'password', hashed: 'md5' }
  const rules = Object.entries(methods).map(([user, method]) => `hostssl all ${user} 127.0.0.1/32 ${method}`)
  await server.addLoginRules(rules, own.root)
})

test.after(async () => {
  await server?.remove()
  for (const authority of [own, other]) authority?.remove()
  rmSync(folder, { recursive: true })
})

const TRANSPORT = `SELECT CASE WHEN inet_client_addr() IS NULL THEN 'socket' WHEN ssl THEN 'TLS' ELSE 'TCP' END
  FROM pg_stat_ssl WHERE pid = pg_backend_pid()`

/** Returns the first value that a query gives over a sink's connection, or why it cannot connect. */
async function connect(userAndHost: string, parameters: string, sql = TRANSPORT): Promise<string> {
  const name = `sink${connections++}`
  const url = { type: 'given', url: `postgres://${userAndHost}:${server.port}/postgres?${parameters}` } as const
  const options = { url, passwordFile: undefined, prefix: name, name, clusterId: '', cluster: '' }
  const connection = new PostgresConnection(options, { name, tables: name })
  try {
    const client = await connection.open(() => {})
    return String((await client.query({ text: sql, rowMode: 'array' })).rows[0]?.[0])
  } catch (error) {
    return (error as Error).message
  } finally {
    await connection.close()
  }
}

test('host= selects a Unix socket, whichever host the URL names', async () => {
  for (const start of ['musig@', 'musig@127.0.0.1'])
    assert.is(await connect(start, `host=${server.socketFolder}&sslmode=require`), 'socket')
  assert.is(await connect('musig@127.0.0.1', ''), 'TCP')
})

test('verify-ca checks the authority but not the name, and so does require with a root certificate', async () => {
  for (const mode of ['verify-ca', 'require']) {
    assert.is(await connect('musig@127.0.0.1', `sslmode=${mode}&sslrootcert=${own.root}`), 'TLS')
    assert.match(await connect('musig@127.0.0.1', `sslmode=${mode}&sslrootcert=${other.root}`), UNKNOWN_AUTHORITY)
  }
  assert.match(await connect('musig@127.0.0.1', `sslrootcert=${own.root}`), /is not in the cert's list/)
})

test('sslrootcert=system trusts the authorities of the system, and checks the name', async () => {
  assert.match(await connect('musig@localhost', 'sslrootcert=system'), UNKNOWN_AUTHORITY)
  process.env['SSL_CERT_FILE'] = own.root
  assert.is(await connect('musig@localhost', 'sslrootcert=system'), 'TLS')
  assert.match(await connect('musig@127.0.0.1', 'sslrootcert=system'), /is not in the cert's list/)
})

test('a client certificate logs in, also with an encrypted key', async () => {
  const { certificate, key } = own.certify('DNS:holder')
  const save = (name: string, text: string | Buffer, mode = 0o600) => {
    writeFileSync(join(folder, name), text, { mode })
    return join(folder, name)
  }
  const withKey = (file: string) => `sslcert=${save('holder.crt', certificate)}&sslkey=${file}`
  const encrypted = createPrivateKey(key).export({
    type: 'pkcs8',
    format: 'pem',
    cipher: 'aes-256-cbc',
    passphrase: 'word',
  })
  assert.match(await connect('holder@127.0.0.1', 'sslmode=require'), /requires a valid client certificate/)
  assert.is(await connect('holder@127.0.0.1', withKey(save('holder.key', key))), 'TLS')
  assert.match(await connect('holder@127.0.0.1', withKey(save('open.key', key, 0o644))), /accessible to other users/)
  assert.match(await connect('holder@127.0.0.1', withKey(save('locked.key', encrypted))), /add its sslpassword/)
  assert.is(await connect('holder@127.0.0.1', `${withKey(save('locked.key', encrypted))}&sslpassword=word`), 'TLS')
})

test('channel_binding=require accepts only a bound login, and sends no password to any other', async () => {
  assert.is(await connect('scram:secret@127.0.0.1', 'channel_binding=require'), 'TLS')
  for (const user of ['musig', 'plain', 'hashed']) {
    assert.is(await connect(`${user}:secret@127.0.0.1`, 'sslmode=require&channel_binding=prefer'), 'TLS')
    // A server that had received this password would say that it is wrong.
    assert.match(
      await connect(`${user}:wrong@127.0.0.1`, 'channel_binding=require'),
      /does not offer SCRAM-SHA-256-PLUS/,
    )
  }
})

test('application_name and options reach the server', async () => {
  const sql = `SELECT current_setting('application_name') || ' ' || current_setting('search_path')`
  const parameters = 'application_name=shop&options=-c%20search_path%3Daudit&connect_timeout=60'
  assert.is(await connect('musig@127.0.0.1', parameters, sql), 'shop audit')
})

const reason = noServer()
if (reason !== undefined) skipped(6, reason, 'postgres')
else if (!hasOpenssl()) skipped(6, 'there is no openssl on this machine', 'openssl')
else test.run()
