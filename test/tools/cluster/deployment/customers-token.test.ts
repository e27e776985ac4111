// runs in CI
/** Companies without a page give no origin, and their servers still need a token with the role `user`. */
import { mkdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { equalBytes } from '../../../../src/lib/base/bytes.js'
import { digestOfNewToken } from '../../../../src/lib/node/api/access/token-digests.js'
import { readAnnouncements } from '../../../../src/lib/node/members/member-files.js'
import { bundleOfText } from '../../../app/notes-kit.js'
import { Bench } from '../../../commands/musig.js'

const bench = new Bench()
const at = (...path: string[]) => join(bench.folder, ...path)
const machine = bundleOfText(`import { defineApp } from '../../src/app.js'
export const { apply, onTimer, keysOf, query, migrate, dataVersion } = defineApp({ dataVersion: 1, tables: [], operations: {} })`)

async function musig(...args: string[]) {
  const { code, stdout, stderr } = await bench.here([...args, '--json'])
  assert.is(code, 0, `${args.join(' ')}: ${stdout}${stderr}`)
  return JSON.parse(stdout)
}

/** Returns what `deploy` reports to the operator of the first signer. */
async function createAndDeploy(name: string, issuers: object) {
  const signers = [0, 1, 2, 3].map((i) => `${at(`keys-${i}`, `firm-${i}.pub.json`)}=wss://firm-${i}.example:7000`)
  const values = bench.file(`${name}.json`, JSON.stringify({ issuers }))
  const settings = ['--distance=20', `--machine=${machine}`, `--initial-values=${values}`, `--out=${at(name)}`]
  const { files } = await musig('manifest', 'create', name, ...signers, ...settings)
  return musig('deploy', 'systemd', files.archive, `--keys=${at('keys-0')}`, `--out=${at(name, 'deployed')}`)
}

test.before(async () => {
  for (const i of [0, 1, 2, 3]) await musig('keys', 'gen', `--name=firm-${i}`, '--insecure', `--out=${at(`keys-${i}`)}`)
})
test.after(() => bench.remove())

test('with an issuer, each operator gets a token with the role user, which no page may use', async () => {
  const { customersToken } = await createAndDeploy('register', { north: 'ab'.repeat(32) })
  assert.ok(customersToken, 'the operator has a token')
  const digest = digestOfNewToken(readFileSync(customersToken, 'utf8').trim())
  const [{ tokens = [] } = {}] = await readAnnouncements(at('register/deployed/firm-0/addresses.json'))
  const listed = tokens.find(({ sha256 }) => equalBytes(sha256, digest))
  assert.equal([listed?.name, listed?.role, listed?.origins], ['customers-firm-0', 'user', undefined])
})

test('a token that the user has made by hand stays, and does not stop the command', async () => {
  mkdirSync(at('own'))
  const own = bench.file('own/customers.token', 'made by hand')
  assert.is((await createAndDeploy('own', { north: 'ab'.repeat(32) })).customersToken, null)
  assert.is(readFileSync(own, 'utf8'), 'made by hand')
  assert.match(bench.printed, /customers\.token already exists/)
})

test('without an issuer or an origin, nobody gets one', async () => {
  assert.is((await createAndDeploy('plain', {})).customersToken, null)
})

test.run()
