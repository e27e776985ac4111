// runs in CI
/** The limits of users in `musig access`. */
import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Bench } from './musig.js'

const bench = new Bench()
const file = join(bench.folder, 'access.json')
const add = (name: string, ...flags: string[]) =>
  bench.here(['access', 'add', name, '--file', file, '--out', join(bench.folder, name), ...flags])

test.after(() => bench.remove())

test('quotas are written only on request, and without a warning about earlier releases', async () => {
  assert.is((await add('plain', '--role', 'user')).stderr, '')
  assert.not.match(readFileSync(file, 'utf8'), /readOnly|Bytes|WorkMs/)
  assert.match((await add('service', '--read-only')).stderr, 'add --role user')
  assert.not.match((await add('set', '--role', 'user', '--account-bytes', '0', '--guest-work-ms', '7')).stderr, '0.6.0')
  await add('public', '--role', 'user', '--read-only')
  const { stdout } = await bench.here(['access', 'list', '--file', file])
  assert.match(stdout, /set\W+any bytes, 100 ms\W+16384 bytes, 7 ms/)
  assert.match(stdout, /public\W+user, read-only/)
})

test('a second token with which users can write causes a warning about bans, in either order', async () => {
  const warns = async (name: string, ...flags: string[]) =>
    (await add(name, '--role', 'user', ...flags)).stderr.includes('a banned customer')
  rmSync(file)
  assert.equal([await warns('login'), await warns('readers', '--read-only')], [false, false])
  assert.ok(await warns('guests', '--guest-bytes', '1000'))
  rmSync(file)
  assert.equal([await warns('visitors', '--guest-bytes', '1000'), await warns('tickets')], [false, true])
})

test.run()
