// runs in CI
/** Parsing and validation of `--sink`. No secret may appear on a command line or be echoed. */
import { chmodSync, linkSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, relative, resolve } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { fromJson } from '../../../../src/lib/base/codec.js'
import { MusigError } from '../../../../src/lib/base/errors.js'
import { postgresSettings } from '../../../../src/lib/node/replica/sinks/postgres-settings.js'
import {
  checkSinks,
  readSinks,
  resolveSinkPaths,
  type SinkSpec,
  sinksCodec,
} from '../../../../src/lib/node/replica/sinks/sink-flag-parser.js'

const test = suite('sink specs')
const folder = mkdtempSync(join(tmpdir(), 'musig-spec-'))
test.after(() => rmSync(folder, { recursive: true, force: true }))

const PG = ['PGHOST', 'PGPORT', 'PGUSER', 'PGDATABASE', 'PGPASSWORD']
test.before.each(() => {
  for (const name of PG) delete process.env[name]
})

function file(name: string, content: string | Uint8Array, mode = 0o600): string {
  const path = join(folder, name)
  writeFileSync(path, content)
  chmodSync(path, mode)
  return path
}

async function one(text: string): Promise<SinkSpec> {
  const [spec] = await readSinks([text])
  if (!spec) throw new Error('one sink')
  return spec
}

async function refused(texts: string[], words: RegExp): Promise<void> {
  try {
    await readSinks(texts)
  } catch (error) {
    assert.instance(error, MusigError)
    assert.match((error as Error).message, words)
    assert.not.match((error as Error).message, /s3cret/)
    assert.is((error as MusigError).exitCode, 2)
    return
  }
  assert.unreachable(texts.join())
}

test('each kind of sink is parsed with its options', async () => {
  assert.equal(await one('jsonl:out/executed.jsonl'), {
    type: 'jsonl',
    name: 'jsonl',
    target: resolve('out/executed.jsonl'),
    path: resolve('out/executed.jsonl'),
  })
  const given = { type: 'given' as const, url: 'postgres://app@db.example:5433/app' }
  const postgres = {
    type: 'postgres',
    name: 'postgres',
    target: 'db.example:5433/app musig_*',
    url: given,
    passwordFile: undefined,
    prefix: 'musig',
  }
  for (const text of ['postgres://app@db.example:5433/app', 'postgres:postgres://app@db.example:5433/app'])
    assert.equal(await one(text), postgres)
  assert.equal((await one('postgresql://app@db.example:5433/app')).target, postgres.target)
  const password = file('password', 's3cret\n')
  assert.equal(await one(`postgres://app@db.example:5433/app,prefix=audit_2,name=audit,password-file=${password}`), {
    ...postgres,
    name: 'audit',
    prefix: 'audit_2',
    passwordFile: password,
    target: 'db.example:5433/app audit_2_*',
  })
  const secretFile = file('secret', 's3cret s3cret s3cret s3cret')
  assert.equal(await one(`webhook:https://hooks.example/path/s3cret?token=s3cret,secret-file=${secretFile}`), {
    type: 'webhook',
    name: 'webhook',
    target: 'https://hooks.example',
    url: { type: 'given', url: 'https://hooks.example/path/s3cret?token=s3cret' },
    secretFile,
    plain: false,
  })
  for (const origin of ['http://localhost:8080', 'http://127.0.0.1', 'http://[::1]:1'])
    assert.is((await one(`webhook:${origin}/hook`)).target, origin)
  assert.is((await one('webhook:http://billing.internal/hook,plain=yes')).target, 'http://billing.internal')
})

test('a resolved sink names the same file from any folder', async () => {
  file('pw', 'x')
  file('url', 'postgres://app:x@db.example/app')
  const here = process.cwd()
  process.chdir(folder)
  try {
    const given = [
      'jsonl:a.jsonl,name=a',
      'postgresql://h/d,prefix=p,password-file=pw',
      'postgres:@url,name=b',
      'webhook:https://h/x,plain=no',
    ]
    const placed = [
      `jsonl:${resolve('a.jsonl')},name=a`,
      `postgres:postgresql://h/d,password-file=${resolve('pw')},prefix=p`,
      `postgres:@${resolve('url')},name=b`,
      given[3],
    ]
    assert.equal(await resolveSinkPaths(given), placed)
    assert.equal(await readSinks(await resolveSinkPaths(given)), await readSinks(placed.flatMap((text) => text ?? [])))
  } finally {
    process.chdir(here)
  }
})

test('a port that fetch blocks is rejected in a new flag, but a node that already has it still starts', async () => {
  // No request is sent: every request that is not blocked reaches this dispatcher.
  const dispatcher = {
    dispatch() {
      throw new Error('not blocked')
    },
  }
  const blocked: number[] = []
  for (let port = 1; port < 11_000; port++) {
    const error: Error = await fetch(`http://127.0.0.1:${port}/`, { dispatcher } as object).catch((failure) => failure)
    if ((error.cause as Error).message !== 'not blocked') blocked.push(port)
  }
  assert.ok(blocked.length > 70)
  for (const port of blocked) {
    const text = `webhook:http://127.0.0.1:${port}/x`
    assert.is((await one(text)).target, `http://127.0.0.1:${port}`)
    const message = await checkSinks([text]).catch((error: Error) => error.message)
    assert.is(
      message,
      `the sink “webhook” can never be reached: port ${port} belongs to another protocol, and HTTP clients do not connect to it: let the receiver listen on another port`,
    )
  }
  await checkSinks(['webhook:http://127.0.0.1:8080/x', 'jsonl:x', 'postgres://h:6000/d'])
})

test('a URL in a file may hold what a command line may not', async () => {
  const spec = await one(`postgres:@${file('url', 'postgres://app:s3cret@db.example/app\n')}`)
  assert.is(spec.target, 'db.example:5432/app musig_*')
  assert.not.match(JSON.stringify(spec), /s3cret/)
  assert.is(
    (await one(`postgres:@${file('marked', '\ufeffpostgres://app:s3cret@db.example/app\r\n')}`)).target,
    spec.target,
    'as some editors begin a file',
  )
  assert.is(
    (await one(`webhook:@${file('hook', 'https://user:s3cret@hooks.example/s3cret')}`)).target,
    'https://hooks.example',
  )
  await refused(['postgres://app:s3cret@db.example/app'], /has credentials in it.*give --sink postgres:@FILE/)
  await refused(['webhook:https://s3cret@hooks.example/'], /has credentials in it.*give --sink webhook:@FILE/)
  await refused(
    [`postgres:@${file('open', 'postgres://app:s3cret@db.example/app', 0o644)}`],
    /is accessible to other users/,
  )
  await refused([`webhook:@${join(folder, 'nowhere')}`], /does not exist/)
  await refused([`postgres:@${file('wrong', 's3cret')}`], /wrong is not of the form postgres:/)
})

test('an error states what is wrong and lists the valid choices', async () => {
  await refused(
    ['kafka:topic'],
    /“kafka” is not a known kind of sink; use history:DIR, jsonl:FILE, postgres:URL or webhook:URL/,
  )
  await refused(['jsonl:'], /the sink “jsonl:” has no target/)
  await refused(['webhook:ftp://x/'], /is not of the form https:/)
  await refused(['webhook:https://x/#s3cret'], /fragment after “#”/)
  await refused(['webhook:http://other.example/'], /is http:\/\/ on another machine.*plain=yes/)
  await refused(['webhook:https://x/,plain=maybe'], /plain= is neither yes nor no/)
  await refused(['jsonl:x,prefix=y'], /a jsonl sink has no option “prefix”; its options are name/)
  await refused(['webhook:https://x/,name=a,name=b'], /the option “name” of a webhook sink is given twice/)
  await refused(['jsonl:x,name=../y'], /is not a valid sink name/)
  await refused(['postgres://h/d,prefix=A"'], /is not a valid table prefix/)
  await refused(
    ['postgres://h/d?sslmode=prefer'],
    /sslmode=prefer; the supported modes are disable, require, verify-ca, verify-full/,
  )
  await refused(['webhook:http://127.example.com/'], /is http:\/\/ on another machine/)
  for (const [rest, reason] of [
    ['localhost/d?sslmode=disable&sslrootcert=/ca', /but sslmode=disable does not use certificates/],
    ['h/d?password=s3cret', /has credentials in it/],
    ['h/d?sslpassword=s3cret', /has credentials in it/],
    ['app:s3cret@/d?host=/run', /has credentials in it/],
    ['app:s3cret?@h/d', /has credentials in it/],
    ['h/d?sslmode', /is not of the form/],
    ['h/d?sslmode=verify-ca', /verify-ca, which needs .* sslrootcert=FILE/],
    ['h/d?sslmode=require&sslrootcert=system', /sslrootcert=system, which is not safe with sslmode=require/],
    ['h/d?sslcert=/c', /only one of sslcert and sslkey/],
    ['h/d?sslmode=disable&channel_binding=require', /channel_binding=require, which needs TLS/],
    ['/d?host=/run&channel_binding=require', /channel_binding=require, which needs TLS/],
    ['h/d?channel_binding=yes', /channel_binding=yes, which is not supported/],
    ['h/d?target_session_attrs=standby', /target_session_attrs=standby, which is not supported/],
    ['h/d?sslcrl=/list', /unsupported parameter “sslcrl”/],
    ['h/d?hostaddr=127.0.0.1', /unsupported parameter “hostaddr”/],
    ['a:5432,b:5432/d', /several hosts/],
    ['/d?host=a,b', /several hosts/],
    ['/d?host=@abstract', /abstract socket/],
    ['h/d?port=70000', /a port that is not a number/],
    ['h/d?connect_timeout=soon', /connect_timeout=soon/],
  ] as const)
    await refused([`postgres://${rest}`], reason)
  await refused(['postgres://h/d?sslmode=verify-full&sslrootcert=/nowhere'], /\/nowhere, the sslrootcert/)
  await refused([`webhook:https://x/,secret-file=${join(folder, 'nowhere')}`], /does not exist/)
  // The error is one line, however long the input is.
  const long = 'x'.repeat(10_000)
  for (const text of [
    `${long}:y`,
    `jsonl:x,name=${long}`,
    `postgres://h/d,prefix=${long}`,
    `postgres://h/d?sslmode=${long}`,
  ])
    await refused([text], /^.{20,300}$/)
  await refused(['jsonl:a,name=x', 'jsonl:b,name=x'], /two sinks are named “x”/)
  assert.is((await readSinks(['jsonl:a', 'jsonl:b,name=b'])).length, 2)
})

test('an invalid sink is rejected before its paths are resolved, and a file is limited in the number and length of its sinks', async () => {
  try {
    await resolveSinkPaths(['jsonl:x', 'webhook:ftp://x/'])
    assert.unreachable()
  } catch (error) {
    assert.match((error as Error).message, /is not of the form https:/)
  }
  const read = (texts: string[]) => fromJson(sinksCodec, texts, 'sinks')
  assert.is(read(Array.from({ length: 16 }, () => 'x'.repeat(4096))).length, 16)
  for (const texts of [Array.from({ length: 17 }, () => 'x'), ['x'.repeat(4097)], ['']])
    assert.throws(() => read(texts), /sinks/)
})

test('a password and a URL are the first line of their files, however these were saved', async () => {
  const written = [
    'pässword ',
    'pässword \n',
    'pässword \r\nnot this\r\n',
    '\ufeffpässword \r\n',
    Buffer.from('\ufeffpässword \r\n', 'utf16le'),
  ]
  const url = { type: 'file', path: file('address', '\ufeffpostgres://h/d\r\nnot this\r\n') } as const
  for (const [i, content] of written.entries()) {
    const { password, database } = await postgresSettings({ url, passwordFile: file(`password-${i}`, content) })
    assert.equal({ password, database }, { password: 'pässword ', database: 'd' })
  }
})

test('the parameters of a postgres URL replace its other parts, as in libpq', async () => {
  const settings = (url: string) => postgresSettings({ url: { type: 'given', url }, passwordFile: undefined })
  for (const rest of [
    'app@/shop?host=/run/pg+15&port=6000',
    'app@:6000/shop?host=%2Frun%2Fpg+15',
    'app@%2Frun%2Fpg+15:6000/shop?sslmode=require',
    'other@localhost:1/other?host=first&host=/run/pg+15&port=6000&user=app&dbname=shop',
  ]) {
    const { host, port, user, database, ssl } = await settings(`postgresql://${rest}`)
    assert.equal([host, port, user, database, ssl], ['/run/pg+15', 6000, 'app', 'shop', false], rest)
  }
  // The default of TLS follows the host that is used.
  assert.equal((await settings('postgres://localhost/d?host=db.example')).ssl, { rejectUnauthorized: true })
  assert.equal((await settings('postgres://h/d?ssl=true')).ssl, { rejectUnauthorized: false })
  const root = file('root, 1.pem', 'a certificate')
  const [resolved = ''] = await resolveSinkPaths([
    `postgres://h/d?sslrootcert=${encodeURIComponent(relative('.', root))}`,
  ])
  assert.is(resolved, `postgres://h/d?sslrootcert=${encodeURIComponent(root)}`)
})

test('a postgres sink takes its target from the URL, then the environment, and uses TLS unless it is local or configured otherwise', async () => {
  const settings = (url: string) => postgresSettings({ url: { type: 'given', url }, passwordFile: undefined })
  assert.equal(await settings('postgres://'), {
    host: 'localhost',
    port: 5432,
    user: undefined,
    database: undefined,
    password: undefined,
    ssl: false,
  })
  assert.equal((await settings('postgres://db.example/app')).ssl, { rejectUnauthorized: true })
  assert.equal(
    [(await settings('postgres://a%40b@h/d')).user, (await settings('postgres://100%@h/d')).user],
    ['a@b', '100%'],
  )
  assert.equal((await settings('postgres://db.example/app?sslmode=disable')).ssl, false)
  for (const host of ['127.db.example', 'localhost.example', '[::2]', '10.127.0.1'])
    assert.equal((await settings(`postgres://${host}/app`)).ssl, { rejectUnauthorized: true }, host)
  for (const host of ['127.1.2.3', '[::1]', 'localhost'])
    assert.is((await settings(`postgres://${host}/app`)).ssl, false, host)
  assert.equal((await settings('postgres://127.0.0.1/app?sslmode=require')).ssl, { rejectUnauthorized: false })
  const ca = file('ca.pem', 'a certificate')
  assert.equal((await settings(`postgres://db.example/app?sslrootcert=${ca}`)).ssl, {
    ca: 'a certificate',
    rejectUnauthorized: true,
  })
  assert.equal((await settings('postgres:///app?host=/run/postgresql')).host, '/run/postgresql')
  assert.equal((await settings('postgres://[::1]:6000/app')).host, '::1')
  Object.assign(process.env, {
    PGHOST: 'db.example',
    PGPORT: '6543',
    PGUSER: 'app',
    PGDATABASE: 'data',
    PGPASSWORD: 'p',
  })
  assert.equal(await settings('postgres://'), {
    host: 'db.example',
    port: 6543,
    user: 'app',
    database: 'data',
    password: 'p',
    ssl: { rejectUnauthorized: true },
  })
})

test('later unnamed sinks of one kind are numbered, except webhooks, whose positions are stored by name', async () => {
  const namesOf = async (texts: string[]): Promise<string[]> => (await readSinks(texts)).map(({ name }) => name)
  assert.equal(
    await namesOf(['jsonl:a,name=x', 'jsonl:b', 'postgres://h/d', 'jsonl:c', 'postgres://h/d,prefix=p', 'jsonl:d']),
    ['x', 'jsonl', 'postgres', 'jsonl-2', 'postgres-2', 'jsonl-3'],
  )
  await refused(['webhook:https://a.example/', 'webhook:https://b.example/'], /two sinks are named “webhook”/)
  await refused(['jsonl:a', 'jsonl:b', 'jsonl:./b'], /the sinks “jsonl-2” and “jsonl-3” both write to .*b; remove one/)
})

test('new sinks must not write to the same file under any name, but a stored pair still starts', async () => {
  const at = (name: string): string => join(folder, name)
  writeFileSync(at('old.jsonl'), '')
  linkSync(at('old.jsonl'), at('hard-link'))
  symlinkSync('new.jsonl', at('dangling-link'))
  symlinkSync('.', at('here'))
  symlinkSync('loop', at('loop'))
  for (const [first, second] of [
    ['new.jsonl', './new.jsonl'],
    ['new.jsonl', 'here/new.jsonl'],
    ['new.jsonl', 'dangling-link'],
    ['old.jsonl', 'hard-link'],
  ]) {
    const sinks = [`jsonl:${folder}/${first}`, `jsonl:${folder}/${second},name=b`]
    assert.match(String(await checkSinks(sinks).catch(String)), /the sinks “jsonl” and “b” both write to /)
    assert.is((await readSinks(sinks)).length, 2)
  }
  await checkSinks(['old.jsonl', 'new.jsonl', 'loop'].map((name) => `jsonl:${at(name)}`))
})

test.run()
