// time limit: 600 s
/**
 * A company joins, one leaves, a token leaks, a signer moves and a key is replaced. Meanwhile the programs of
 * two companies keep writing and reading, and nobody tells them or the peers of any change.
 */
import { cpSync, existsSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Client } from '../../src/lib/client/client.js'
import { pageSettingsOf } from '../../src/lib/client/page-settings.js'
import { readManifest } from '../../src/lib/protocol/model/manifest.js'
import { freePorts } from '../free-ports.js'
import { skipped } from '../skip.js'
import { until } from '../until.js'
import { Companies, FOUNDERS, tokenIn } from './companies.js'

const application = (version: number) => `import 'musig:sandbox'
export function apply({ deps }, state) {
  state.set(deps[0], (state.get(deps[0]) ?? 0) + 1)
  return { ok: true, result: ${version} }
}`

if (process.platform !== 'linux') skipped(6, 'only Linux has further loopback addresses by default')
else {
  const companies = new Companies()
  const run = companies.run.bind(companies)
  const clients: Client[] = []
  const loads: Promise<void>[] = []
  const failures: string[] = []
  const calls = new Map<string, number>()
  const peerApis = new Map<string, string>()
  let isLoading = true

  /** Counts on one key, and checks each count with a linearizable read. */
  async function load(name: string, client: Client): Promise<void> {
    for (let count = 1; isLoading; count++) {
      try {
        await client.submitNew({ deps: [name], payload: new Uint8Array([1]) }, { timeoutMs: 60_000 })
        assert.is(await client.query(name, { timeoutMs: 60_000 }), count)
        calls.set(name, count)
      } catch (error) {
        failures.push(`${name}: ${error}`)
      }
      await sleep(150)
    }
  }

  async function checkLoad(): Promise<void> {
    const before = new Map(calls)
    const hasAdvanced = () =>
      ['of-alice', 'of-bob'].every((name) => (calls.get(name) ?? 0) >= (before.get(name) ?? 0) + 5)
    await until(
      () => `the load goes on\n${companies.services.log}`,
      () => failures.length > 0 || hasAdvanced(),
      90_000,
    )
    assert.equal(failures, [])
  }

  async function startPeer(owner: string): Promise<void> {
    const name = `peer-of-${owner}`
    peerApis.set(owner, `http://127.0.0.1:${(await freePorts(1))[0]}`)
    const flags = `--peer ${name} --api ${peerApis.get(owner)} --out ${name}/bank --json`
    const { key } = JSON.parse((await companies.try(owner, `deploy systemd bank.cluster.tar ${flags}`)).stdout)
    assert.is(readFileSync(`${name}/bank/${name}/environment`, 'utf8').match(/--machine-file/g)?.length, 2)
    await run(owner, `access add reports --peer ${key} --cluster bank`)
    companies.install(name)
    companies.start(name)
  }

  function awaitPeerLinks(owner: string, links: number): Promise<void> {
    const hasThem = async () =>
      ((await (await fetch(`${peerApis.get(owner)}/healthz`)).json()) as { connected: number }).connected === links
    return until(() => `the peer of ${owner} has ${links} links\n${companies.services.log}`, hasThem, 90_000, 300)
  }

  test.after(async () => {
    isLoading = false
    for (const client of clients) client.close()
    await Promise.all(loads)
    await companies.end()
  })

  test('four companies run an application, and upgrade it', async () => {
    for (const version of [1, 2]) writeFileSync(`v${version}.mjs`, application(version))
    await companies.found('--machine v1.mjs')
    for (const name of FOUNDERS) companies.start(name)
    await companies.awaitHealthy('alice')
    for (const name of FOUNDERS)
      await run(name, `machine install v2.mjs --store ${name}/root/var/lib/musig/${name}/store`)
    const { manifest, addresses } = pageSettingsOf('alice/home/clusters/bank/cluster.json')
    await companies.reconfigure(['alice', 'bob', 'carol'], 'upgrade', '--machine v2.mjs')
    for (const name of ['alice', 'bob']) {
      await run(name, `access add of-${name} --cluster bank`)
      const client = new Client({ manifest: readManifest(manifest), addresses, token: tokenIn(`of-${name}.token`) })
      clients.push(client)
      loads.push(load(`of-${name}`, client))
    }
    const keyless = await companies.try('alice', 'deploy systemd bank.cluster.tar --peer lost --keys none --out lost')
    assert.match(keyless.stderr, 'would halt without the version')
    for (const owner of ['alice', 'dan']) await startPeer(owner)
    for (const owner of ['alice', 'dan']) await awaitPeerLinks(owner, 4)
    await checkLoad()
  })

  test('a company joins, and gets the upgrade from the others', async () => {
    await companies.reconfigure(['alice', 'bob', 'carol'], 'admit', `--admit ${await companies.newKey('eve')}`)
    await companies.startAdded('eve')
    assert.is(readFileSync('eve/bank/eve/environment', 'utf8').match(/--machine-file/g)?.length, 2)
    await companies.awaitHealthy('eve')
    await awaitPeerLinks('alice', 5)
    await checkLoad()
  })

  test('a company leaves, with its tokens and its peer', async () => {
    await companies.reconfigure(['alice', 'bob', 'carol', 'eve'], 'evict', '--evict dan')
    await companies.stop('dan')
    await companies.awaitStatus(['alice', 'eve'], tokenIn('dan/bank/operator.token'), 401)
    await awaitPeerLinks('dan', 0)
    await companies.stop('peer-of-dan')
    await companies.awaitHealthy('carol')
    await checkLoad()
  })

  test('a token leaks', async () => {
    await run('eve', 'access add erin --cluster bank')
    const leaked = tokenIn('erin.token')
    await run('eve', 'access rotate erin --cluster bank')
    for (const name of ['alice', 'bob', 'carol', 'eve'])
      assert.equal(
        [await companies.statusAt(name, leaked), await companies.statusAt(name, tokenIn('erin.token'))],
        [401, 200],
      )
    await checkLoad()
  })

  test('a signer moves, and only its operator acts', async () => {
    await companies.stop('carol')
    renameSync('carol/root', 'carol/old-root')
    cpSync('carol/old-root/var', 'carol/root/var', { recursive: true })
    await run(
      'carol',
      `deploy systemd bank.cluster.tar --address ${companies.newAddress('carol')} --no-keep-history --out carol/moved`,
    )
    companies.install('carol', 'carol/moved')
    companies.start('carol')
    assert.match(await companies.awaitHealthy('bob'), new URL(companies.apiOf('carol')).host)
    await awaitPeerLinks('alice', 4)
    await checkLoad()
  })

  test('a stolen key is replaced: what its thief has added ends, and its owner’s tokens go on', async () => {
    cpSync('bob/home', 'thief/home', { recursive: true })
    await run('thief', 'access add stolen --role operate --cluster bank')
    await run('bob', 'access rotate operator-bob --keep-old --cluster bank')
    const [proposed] = await companies.reconfigure(['bob', 'alice', 'eve'], 'replace', '--replace bob')
    assert.match(String(proposed), /These end with the key of bob: .*“stolen”/)
    assert.ok(!existsSync('bob/home/keys/successors/bob.json'))
    await companies.stop('bob')
    for (const file of ['stolen.token', 'bob/bank/operator.token'])
      await companies.awaitStatus(['alice', 'carol'], tokenIn(file), 401)
    assert.is.not((await companies.try('thief', 'access add again --cluster bank')).code, 0)
    rmSync('bob/bank', { recursive: true })
    await companies.startAdded('bob')
    for (const name of ['bob', 'carol']) await companies.awaitHealthy(name)
    await awaitPeerLinks('alice', 4)
    await checkLoad()
    // Alice's is the only signer that is still where the programs were told.
    await companies.stop('alice')
    await checkLoad()
    console.log(`${[...calls.values()].reduce((sum, count) => sum + 2 * count, 0)} calls, none failed`)
  })
}

test.run()
