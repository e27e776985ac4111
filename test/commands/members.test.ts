// runs in CI
// time limit: 400 s
/** Each company owns its tokens, peers and addresses, and loses them when it leaves. */
import { cpSync, existsSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { skipped } from '../skip.js'
import { until } from '../until.js'
import { Companies, FOUNDERS, tokenIn } from './companies.js'
import { jsonOf } from './musig.js'

if (process.platform !== 'linux') skipped(6, 'only Linux has further loopback addresses by default')
else {
  const companies = new Companies()
  const run = companies.run.bind(companies)
  const [store, backup] = ['carol/root/var/lib/musig/carol/store', 'carol/backup']

  test.before(async () => {
    await companies.found('--machine documents --retention off')
    for (const name of FOUNDERS) companies.start(name)
    await companies.awaitHealthy('alice')
  })
  test.after(() => companies.end())

  test('a token that its owner has revoked does not return with a signer that is installed again', async () => {
    const leaked = tokenIn('bob/bank/operator.token')
    await companies.awaitStatus(['carol'], leaked, 200)
    assert.match(
      (await companies.try('alice', 'access remove operator-bob --cluster bank')).stderr,
      'it belongs to bob',
    )
    await run('bob', 'access rotate operator-bob --cluster bank')
    assert.is(await companies.statusAt('carol', leaked), 401)
    const { revoked } = jsonOf(await companies.try('bob', 'access list --cluster bank --json'))
    const [{ owner, lastUse }] = revoked as [{ owner: string; lastUse: { signer: string }[] }]
    assert.ok(owner === 'bob' && lastUse.some(({ signer }) => signer === 'carol'))

    // Bob's own folder still announces the token, and his signer has forgotten the revocation.
    for (const name of FOUNDERS) await companies.stop(name)
    cpSync(store, backup, { recursive: true })
    for (const path of ['etc', 'var/lib/musig/bob/store/members.json']) rmSync(`bob/root/${path}`, { recursive: true })
    companies.install('bob')
    companies.start('bob')
    await companies.awaitStatus(['bob'], leaked, 503)
    for (const name of ['alice', 'carol']) companies.start(name)
    await companies.awaitStatus(['bob'], tokenIn('operator-bob.token'), 200)
    assert.is(await companies.statusAt('bob', leaked), 401)
    companies.start('dan')
    await companies.awaitHealthy('bob')
  })

  test('a command reads although most of the addresses that it knows are outdated', async () => {
    await run('alice', 'tx put doc:a {"found":true} --cluster bank')
    cpSync(companies.homeOf('alice'), companies.homeOf('holder'), { recursive: true })
    const file = `${companies.homeOf('holder')}/clusters/bank/cluster.json`
    let record = readFileSync(file, 'utf8')
    for (const name of ['bob', 'carol', 'dan']) {
      companies.newAddress(`old ${name}`)
      assert.match(record, companies.apiOf(name))
      record = record.replaceAll(companies.apiOf(name), companies.apiOf(`old ${name}`))
    }
    writeFileSync(file, record)
    assert.match(await run('holder', 'query doc:a --cluster bank'), '"found": true')
  })

  test('an operator whose replacement is pending still approves other steps', async () => {
    await run('carol', 'manifest propose --replace carol --cluster bank')
    await run('alice', 'manifest propose --retention 7d --out week.json --cluster bank')
    await run('carol', 'manifest approve week.json')
    assert.ok(existsSync('week.carol.json'))
  })

  test('the status is not Healthy until an added signer runs, and then finds it by itself', async () => {
    await companies.reconfigure(['alice', 'bob', 'carol'], 'admit', `--admit ${await companies.newKey('eve')}`)
    assert.match((await companies.try('dan', 'manifest approve week.json')).stderr, 'can no longer take effect')
    assert.match(await run('dan', 'cluster status --cluster bank'), /^Degraded: .*no address is known for eve/)
    await run('dan', 'cluster page-settings --cluster bank')
    await companies.startAdded('eve')
    for (const name of ['dan', 'eve']) assert.match(await companies.awaitHealthy(name), '5 of 5 signers respond')
  })

  test('all that a company owned ends with its eviction, and nothing that another member lists too', async () => {
    await run('dan', 'access add erp --role read --cluster bank')
    await run('dan', `access add reports --peer ${'ab'.repeat(32)} --cluster bank`)
    for (const name of ['dan', 'eve']) await run(name, `access add regulator --peer ${'cd'.repeat(32)} --cluster bank`)
    let hasStreamEnded = false
    assert.is(
      await companies.statusAt('alice', tokenIn('erp.token'), '/api/events', () => {
        hasStreamEnded = true
      }),
      200,
    )
    for (const printed of await companies.reconfigure(['alice', 'bob', 'carol', 'eve'], 'evict', '--evict dan')) {
      const ending = /These end with the key of dan: (.*)/.exec(printed)?.[1] ?? printed
      assert.equal(ending.match(/“[\w-]+”/g)?.sort(), ['“erp”', '“operator-dan”', '“reports”'])
      assert.match(printed, 'another member lists them too: the peer “regulator”')
    }
    for (const file of ['erp.token', 'dan/bank/operator.token'])
      await companies.awaitStatus(['alice', 'eve'], tokenIn(file), 401)
    await until('the stream ends', () => hasStreamEnded)
    const { peers } = jsonOf(await companies.try('bob', 'access list --cluster bank --json'))
    assert.equal(
      (peers as { owner: string; name: string }[]).map(({ owner, name }) => [owner, name]),
      [['eve', 'regulator']],
    )
  })

  test('a signer whose store comes from a backup serves nothing until it has heard the others', async () => {
    const [evicted, others] = [tokenIn('dan/bank/operator.token'), ['alice', 'bob', 'eve']]
    await Promise.all([...others, 'carol', 'dan'].map((name) => companies.stop(name)))
    rmSync(store, { recursive: true })
    renameSync(backup, store)
    companies.start('carol')
    await companies.awaitStatus(['carol'], 'unknown', 401)
    assert.is(await companies.statusAt('carol', evicted), 503)
    for (const name of others) companies.start(name)
    await companies.awaitStatus(['carol'], tokenIn('alice/bank/operator.token'), 200)
    assert.is(await companies.statusAt('carol', evicted), 401)
  })
}

test.run()
