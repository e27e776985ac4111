// time limit: 600 s
/** A deployment of the previous release upgrades one signer at a time with its files unchanged, and moves to lists. */
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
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

  const keyOf = (name: string): string =>
    JSON.parse(readFileSync(`${name}/home/keys/${name}.pub.json`, 'utf8')).publicKey

  /** Lets the connections that a signer opens end at servers that close them, as behind a firewall. */
  async function blockDialling(name: string): Promise<void> {
    const file = `${name}/root/etc/musig/${name}/addresses.json`
    for (const other of staying.filter((one) => one !== name)) {
      const blocked = new URL(companies.addressOf(other))
      blocked.port = '7001'
      const server = createServer((socket) => socket.destroy())
      await once(server.listen(Number(blocked.port), blocked.hostname).unref(), 'listening')
      const addresses = readFileSync(file, 'utf8')
      assert.match(addresses, companies.addressOf(other))
      writeFileSync(file, addresses.replace(companies.addressOf(other), blocked.origin))
    }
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
    // The signer with the highest key opens no link itself, and signers of the previous release never greet it.
    const [first, ...later] = staying.toSorted((a, b) => keyOf(b).localeCompare(keyOf(a)))
    for (const name of [first ?? '', ...later]) {
      await companies.stop(name)
      if (name === first) await blockDialling(name)
      companies.start(name)
      for (const file of ['erp.token', 'bob/bank/operator.token'])
        await companies.awaitStatus(staying, tokenIn(file), 200)
      assert.is(await companies.statusAt(name, tokenIn('dan/bank/operator.token')), 401)
      await companies.awaitHealthy('alice')
      if (name !== first) continue
      const { code, stderr } = await companies.try(name, 'access claim --cluster bank')
      assert.is(code, 3)
      assert.match(
        stderr,
        new RegExp(`(${later.join(', ')}|${later.toReversed().join(', ')}) \\(.*has not been upgraded`),
        stderr,
      )
    }
  })

  test('a claimed token stays revoked although a restored file has it', async () => {
    assert.match((await companies.try('bob', 'access ignore-file --cluster bank')).stderr, 'which no member lists')
    for (const name of staying) await run(name, `access claim ${name === 'alice' ? 'erp ' : ''}--cluster bank`)
    const { code, stdout } = await companies.try('alice', 'access remove erp --cluster bank')
    assert.equal([code, /still works at the signers of/.test(stdout)], [1, true])
    assert.match((await companies.try('bob', 'access ignore-file --cluster bank')).stderr, '(revoked by alice)')
    for (const name of staying)
      await run(name, `access ignore-file ${name === 'alice' ? '' : '--force '}--cluster bank`)
    await run('alice', 'access remove erp --cluster bank')
    await companies.stop('carol')
    rmSync('carol/root/var/lib/musig/carol/store/members.json')
    companies.start('carol')
    await companies.awaitStatus(staying, tokenIn('bob/bank/operator.token'), 200)
    for (const name of staying) assert.is(await companies.statusAt(name, tokenIn('erp.token')), 401)
  })
}

test.run()
