// time limit: 600 s
/** A deployment of the previous release upgrades one signer at a time with its files unchanged, and moves to lists. */
import { execFile } from 'node:child_process'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { folderOfRelease, hasRelease } from '../old-release.js'
import { skipped } from '../skip.js'
import { Companies, FOUNDERS, tokenIn } from './companies.js'

if (process.platform !== 'linux') skipped(3, 'only Linux has further loopback addresses by default')
else if (hasRelease(3)) {
  const companies = new Companies()
  const run = companies.run.bind(companies)
  const staying = ['alice', 'bob', 'carol']
  const fileOf = (name: string) => `${name}/root/etc/musig/${name}/access.json`
  let oldBin = ''

  async function runOld(name: string, command: string): Promise<string> {
    const env = { ...process.env, MUSIG_HOME: companies.homeOf(name) }
    return (await promisify(execFile)(process.execPath, [oldBin, ...command.split(' ')], { env })).stdout
  }

  test.after(() => companies.end())

  test('before the upgrade, a command names the tokens that will end', async () => {
    oldBin = join(folderOfRelease(companies.bench), 'bin/run.js')
    await companies.found('--machine documents', runOld)
    const digest = /--digest \w+/.exec(await runOld('alice', `access add erp --file ${fileOf('alice')}`))
    for (const name of FOUNDERS.slice(1)) await runOld(name, `access add erp ${digest} --file ${fileOf(name)}`)
    for (const name of FOUNDERS) companies.start(name, [], oldBin)
    await companies.awaitHealthy('alice')
    await companies.reconfigure(staying, 'evict', '--evict dan')
    await companies.stop('dan')
    await companies.awaitStatus(staying, tokenIn('dan/bank/operator.token'), 200)
    assert.match(
      await run('bob', `access list --file ${fileOf('bob')} --cluster bank`),
      'An upgraded signer refuses operator-dan,',
    )
  })

  test('each upgraded signer serves the tokens at once, except that of the evicted founder', async () => {
    for (const name of staying) {
      await companies.stop(name)
      companies.start(name)
      for (const file of ['erp.token', 'bob/bank/operator.token'])
        await companies.awaitStatus(staying, tokenIn(file), 200)
      assert.is(await companies.statusAt(name, tokenIn('dan/bank/operator.token')), 401)
      await companies.awaitHealthy('alice')
      if (name !== 'alice') continue
      const { code, stderr } = await companies.try('alice', 'access claim erp --cluster bank')
      assert.is(code, 3)
      assert.match(stderr, /(bob, carol|carol, bob) \(.*has not been upgraded/, stderr)
    }
  })

  test('a claimed token stays revoked although a restored file has it', async () => {
    assert.match(
      (await companies.try('bob', 'access ignore-file --cluster bank')).stderr,
      'which no member has claimed',
    )
    for (const name of staying) await run(name, `access claim ${name === 'alice' ? 'erp ' : ''}--cluster bank`)
    const { code, stdout } = await companies.try('alice', 'access remove erp --cluster bank')
    assert.equal([code, /still works at the signers of/.test(stdout)], [1, true])
    for (const name of staying) await run(name, 'access ignore-file --cluster bank')
    await run('alice', 'access remove erp --cluster bank')
    await companies.stop('carol')
    rmSync('carol/root/var/lib/musig/carol/store/members.json')
    companies.start('carol')
    await companies.awaitStatus(staying, tokenIn('bob/bank/operator.token'), 200)
    for (const name of staying) assert.is(await companies.statusAt(name, tokenIn('erp.token')), 401)
  })
}

test.run()
