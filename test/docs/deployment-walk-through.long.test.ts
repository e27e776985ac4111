// time limit: 900 s
/**
 * Four operators deploy the auction on their own hosts, with the commands that the manual prints.
 * Two customers use it, a dead signer is replaced, and an auditor without a network checks the
 * history. The signers start with the command line of their unit, but not under systemd.
 */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { cpSync, existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import { epochFileName } from '../../src/lib/node/replica/history/epoch-file.js'
import { skipped } from '../skip.js'
import { installedServices, type Service, Services } from '../tools/cluster/deployment-targets.js'
import { Hosts, noHosts } from '../tools/cluster/hosts.js'
import { until } from '../until.js'
import { commandIn, Party } from './party.js'

const DEPLOYMENT = 'operating/deployment.md'
const NETWORK = 'operating/network.md'
const RECONFIGURATION = 'operating/reconfiguration.md'
const HISTORY = 'operating/backups.md'
const ARCHIVE = 'bank.cluster.tar'
const DISTANCE_MS = 20

const source = (path: string) => fileURLToPath(new URL(path, import.meta.url))

function found(text: string, pattern: RegExp): string {
  return pattern.exec(text)?.[0] ?? assert.fail(`${pattern} is not in:\n${text}`)
}

const reason = noHosts()
if (reason !== undefined) skipped(4, reason)
else {
  const folder = mkdtempSync(join(tmpdir(), 'musig-walk-'))
  const hosts = new Hosts(Array(2).fill({ delayMs: DISTANCE_MS / 2, lossPercent: 0 }))
  const services = new Services()
  const party = (name: string, region: number) => {
    const host = hosts.add(region)
    const signer = `${name}.pub.json=wss://${hosts.addressOf(host)}:7000`
    return Object.assign(new Party(name, folder, (program, args) => hosts.on(host, program, args)), { signer })
  }
  const founders = [party('alice', 0), party('bob', 0), party('carol', 1), party('dan', 1)] as const
  const [alice, bob, carol, dan] = founders
  const [eve, ann, ben] = [party('eve', 0), party('ann', 0), party('ben', 1)]
  const installed = new Map<Party, { service: Service; history: string }>()
  const signerOf = (operator: Party) => installed.get(operator) ?? assert.fail(`${operator.name} has no signer`)
  /** The ids of the transactions that changed the lot. */
  const story: string[] = []
  let latestManifest = ''

  test.after(async () => {
    await services.end()
    hosts.end()
    rmSync(folder, { recursive: true })
  })

  async function generateKey(operator: Party) {
    await operator.run(commandIn(DEPLOYMENT, 'musig keys gen --name', { alice: operator.name }))
    operator.send([`musig/keys/${operator.name}.pub.json`], [alice])
  }

  async function deploy(operator: Party) {
    const command =
      operator === eve
        ? commandIn(RECONFIGURATION, 'musig deploy systemd', { 'wss://eve.example:7000': found(eve.signer, /wss:.*/) })
        : commandIn(DEPLOYMENT, 'musig deploy systemd', { ' --web-certificate web.pem': '' })
    const printed = await operator.run(command)
    if (operator === eve) await operator.run(found(printed, /sudo musig signer init --store \S+/))
    const [service] = installedServices(operator.at('bank'), operator.at('root')).services
    assert.ok(service)
    installed.set(operator, { service, history: found(service.args.join(' '), /(?<=history:)\S+/) })
    services.start(service, operator.onHost)
  }

  async function awaitHealthy() {
    let status = ''
    const isHealthy = async () => {
      status = await alice.run(commandIn(DEPLOYMENT, 'musig cluster status')).catch(String)
      return status.includes('Healthy')
    }
    await until(() => `the cluster is healthy\n${status}\n${services.log}`, isHealthy, 120_000, 1000)
  }

  /** Proposes a step, lets three operators approve it, and returns the file of the new manifest. */
  async function reconfigure(propose: string, approvers: readonly Party[]) {
    const proposal = found(await alice.run(propose), /(replace|renew)[\w-]*(?=\.json)/)
    const own = { 'admit-eve': proposal }
    alice.send([`${proposal}.json`], approvers)
    for (const operator of approvers) {
      await operator.run(commandIn(RECONFIGURATION, 'musig manifest show', own))
      await operator.run(commandIn(RECONFIGURATION, 'musig manifest approve', own))
      operator.send([`${proposal}.${operator.name}.json`], [alice])
    }
    return found(await alice.run(commandIn(RECONFIGURATION, 'musig manifest change', own)), /manifest-\d+\.json/)
  }

  /** A customer changes the lot, and can then read their own account, but not the other one. */
  async function act(customer: Party, request: object, balance: number, manifest = 'manifest.json') {
    const payload = JSON.stringify({ user: customer.name, lot: 'vase', ...request })
    const steps = `'${payload}' user:${customer.name} open-lots user:${customer === ann ? 'ben' : 'ann'}`
    const output = await customer.run(`'${process.execPath}' '${source('customer.mjs')}' ${manifest} ${steps}`)
    const [write, account, lots, other] = JSON.parse(output)
    assert.ok(write.receipt?.ok && write.verified && account.verified && lots.verified, output)
    assert.deepEqual([account.value.balance, lots.value, other.code], [balance, ['vase'], 'BAD_INPUT'], output)
    assert.match(other.message, /may not read/)
    story.push(write.txId)
  }

  test('four operators deploy an application with a history', async () => {
    for (const operator of founders) await generateKey(operator)
    await alice.run('musig keys gen --kind client --name admin')
    for (const file of ['auction.mjs', 'initial-values.yaml'])
      cpSync(source(`../../examples/auction/${file}`), alice.at(file))
    const create = commandIn(DEPLOYMENT, 'musig manifest create bank', {
      'alice.pub.json=wss://a.example:7000': alice.signer,
      'bob.pub.json=wss://b.example:7000': bob.signer,
      'carol.pub.json=wss://c.example:7000': carol.signer,
      'dan.pub.json=wss://d.example:7000': dan.signer,
      '--distance 20': `--distance ${DISTANCE_MS}`,
      'machine.js': 'auction.mjs',
      'values.yaml': 'initial-values.yaml',
    })
    await alice.run(create)
    alice.send([ARCHIVE], founders)
    for (const operator of founders) await deploy(operator)
    await awaitHealthy()
    await alice.run(commandIn(NETWORK, 'musig access add erin'))
    alice.send(['bank/api.json'], [alice])
    alice.send(['manifest.json', 'api.json', 'erin.token'], [ann])
    await ann.run(commandIn(NETWORK, 'musig cluster connect bank'))
    const PAYLOAD = `'{"op":"setFee","user":"admin","percent":10}'`
    const first = `musig tx submit ${PAYLOAD} --deps auto --as admin --timeout 60000 --cluster bank`
    assert.deepEqual(JSON.parse(await alice.run(`${first} --json`)).receipt, { ok: true, result: { percent: 10 } })
  })

  test('two customers use it with the role user', async () => {
    alice.send(['manifest.json', 'api.json'], [ann, ben])
    alice.send(['bank/customers.token'], [ann])
    carol.send(['bank/customers.token'], [ben])
    for (const customer of [ann, ben]) writeFileSync(customer.at('secret-key'), randomBytes(32))
    await act(ann, { op: 'offer', seconds: 86_400 }, 100)
    await act(ben, { op: 'bid', amount: 10 }, 90)
  })

  test('a dead signer is replaced, and the new one is needed for the next quorum', async () => {
    await services.stop(signerOf(bob).service, 'SIGKILL')
    await act(ben, { op: 'bid', amount: 20 }, 80)
    await generateKey(eve)
    const propose = commandIn(RECONFIGURATION, 'musig manifest propose --evict bob --admit', {
      'bob2.pub.json=wss://bob.example:7000': eve.signer,
    })
    latestManifest = await reconfigure(propose, [alice, carol, dan])
    alice.send([ARCHIVE], [eve])
    await deploy(eve)
    eve.send(['bank/api.json'], [alice])
    await awaitHealthy()
    // This customer has not heard of the replacement yet.
    await act(ben, { op: 'bid', amount: 30 }, 70)
    await services.stop(signerOf(dan).service, 'SIGKILL')
    alice.send([latestManifest, 'api.json'], [ben])
    await act(ben, { op: 'bid', amount: 40 }, 60, latestManifest)
    services.start(signerOf(dan).service, dan.onHost)
    await awaitHealthy()
  })

  test('an auditor without a network finds every bid, and notices a missing epoch', async () => {
    const renew = `${commandIn(HISTORY, 'musig manifest propose --renew')} --cluster bank`
    const closed = Number(found(await reconfigure(renew, [alice, carol, eve]), /\d+/)) - 1
    const writers = { 'from-ann': signerOf(carol).history, 'from-ben': signerOf(eve).history }
    let head = ''
    const isWritten = async () => {
      head = JSON.parse(await alice.run('musig cluster status --cluster bank --json')).head
      const hasFile = (history: string) => existsSync(join(history, epochFileName(closed)))
      return Number.parseInt(head, 10) === closed && Object.values(writers).every(hasFile)
    }
    await until(() => `the head and the files of epoch ${closed}\n${services.log}`, isWritten, 60_000, 1000)
    await services.end()

    const auditor = new Party('auditor', folder, (program, args) => ['unshare', ['--net', program, ...args]])
    for (const [name, history] of Object.entries(writers)) cpSync(history, auditor.at(name), { recursive: true })
    alice.send(['manifest.json'], [auditor])
    writeFileSync(auditor.at('head.txt'), `${head}\n`)
    const audit = commandIn(HISTORY, 'musig verify history from-ann')
    const { anchored, versions } = JSON.parse(await auditor.run(`${audit} --key lot:vase --json`))
    assert.equal(anchored, true)
    assert.deepEqual(
      versions.map(({ transaction }: { transaction: { txId: string } }) => transaction.txId),
      story,
    )
    assert.deepEqual(versions.at(-1).value.bid, { user: 'ben', amount: 40 })
    for (const name of Object.keys(writers)) rmSync(auditor.at(name, epochFileName(closed)))
    await assert.rejects(auditor.run(audit), { exitCode: 1, stdout: /INCONCLUSIVE/ })
  })
}

test.run()
