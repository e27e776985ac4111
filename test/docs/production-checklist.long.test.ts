// time limit: 600 s
/**
 * Four operators with separate homes type every command of the production checklist, in its order.
 * Only the host names' addresses, the retention period and the page's origin are the test's own. The
 * install scripts run, but the test starts the units' command lines in place of systemd.
 */
import assert from 'node:assert/strict'
import { createHash, randomInt, X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { cpSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'
import { test } from 'uvu'
import { epochFileName } from '../../src/lib/node/replica/history/epoch-file.js'
import { freePorts } from '../free-ports.js'
import { hasOpenssl, OwnAuthority } from '../node/replica/sinks/own-authority.js'
import { noServer, PostgresServer } from '../node/replica/sinks/postgres-server.js'
import { chromiumPath, withChromium } from '../package/chromium.js'
import { skipped } from '../skip.js'
import { installedServices, Services } from '../tools/cluster/deployment-targets.js'
import { until } from '../until.js'
import { Party } from './party.js'
import { blocksOf, pageText } from './shell-examples.js'

const MAX_COMMANDS = 8
const MAX_HANDOVERS = 12
const LIMIT_MS = 180_000
const PAGE = `
import { Client, readManifest } from 'musig-paxos/browser'
globalThis.offer = async (token) => {
  const { addresses, manifest } = await (await fetch('/page-settings.json')).json()
  const secretKey = crypto.getRandomValues(new Uint8Array(32))
  const client = new Client({ addresses, manifest: readManifest(manifest), token, user: { secretKey } })
  const request = { op: 'offer', user: 'ann', lot: 'vase', seconds: 86400 }
  const { verified, receipt, txId } = await client.submitJson(request, { deps: 'auto', timeoutMs: ${LIMIT_MS} })
  client.close()
  return { verified, ok: receipt.ok, txId }
}`

const source = (path: string) => fileURLToPath(new URL(path, import.meta.url))
const found = (text: string, pattern: RegExp) =>
  pattern.exec(text)?.[0] ?? assert.fail(`${pattern} is not in:\n${text}`)

/** The numbered steps, each with its role and its commands. */
const steps = pageText('operating/deployment.md')
  .split(/^(?=##)/m)
  .flatMap((section) => {
    const role = /^### \d+\. (\w+):/.exec(section)?.[1]?.toLowerCase()
    return role ? { role, commands: blocksOf(section, 'text').flatMap((block) => block.trim().split('\n')) } : []
  })

class Operators {
  readonly folder = mkdtempSync(join(tmpdir(), 'musig-checklist-'))
  readonly services = new Services()
  readonly network = `127.${randomInt(1, 255)}.${randomInt(1, 255)}`
  readonly #env = { NODE_OPTIONS: `--require "${source('example-hosts.cjs')}"`, EXAMPLE_NETWORK: this.network }
  readonly all = [this.#party('alice'), this.#party('bob'), this.#party('carol'), this.#party('dan')] as const
  /** What the reader types in place of the checklist's examples. */
  readonly values = new Map<string, string>()
  readonly typed: { operator: string; command: string }[] = []
  readonly handovers: string[] = []

  #party(name: string): Party {
    const variables = Object.entries(this.#env).map((entry) => entry.join('='))
    return new Party(name, this.folder, (program, args) => ['env', [...variables, program, ...args]])
  }

  /** Lets the operators of a step, or only some of them, type its commands. Returns their outputs. */
  async follow(
    step: number,
    { only = this.all as readonly Party[], lines = [0, MAX_COMMANDS] } = {},
  ): Promise<string[]> {
    const { role, commands } = steps[step - 1] ?? assert.fail(`there is no step ${step}`)
    const typeAll = async (operator: Party) => {
      let output = ''
      for (const command of commands.slice(...lines)) output += await this.#type(operator, command)
      return output
    }
    return Promise.all(only.filter(({ name }) => role === 'everyone' || role === name).map(typeAll))
  }

  async #type(operator: Party, command: string): Promise<string> {
    this.typed.push({ operator: operator.name, command })
    // No other program may run, so no generated file can be edited.
    assert.match(command, /^(sudo )?(musig |sh \w+\/install\.sh$|npm install --global )/)
    if (command.includes('npm install')) return ''
    const folder = /^sudo sh (\w+)/.exec(command)?.[1]
    if (folder !== undefined) {
      for (const service of installedServices(operator.at(folder), operator.at('root')).services)
        this.services.start({ ...service, env: this.#env })
      return ''
    }
    let own = command.replace(/(?<=--name |\/etc\/musig\/)alice/, operator.name)
    for (const [example, value] of this.values) own = own.replace(example, value)
    return operator.run(`${own} 2>&1`)
  }

  send(sender: Party, file: string, receivers: readonly Party[]): void {
    sender.send([file], receivers)
    for (const receiver of receivers) this.handovers.push(`${file} to ${receiver.name}`)
  }

  /** Waits for what an operator would see by looking again later. */
  async awaitStatus(observer: Party, isWanted: (status: string) => boolean, flags = ''): Promise<void> {
    let status = ''
    const look = async () => {
      status = await observer.run(`musig cluster status --cluster bank ${flags} || true`)
      return isWanted(status)
    }
    await until(() => `the status\n${status}\n${this.services.log}`, look, LIMIT_MS, 1000)
  }
}

/** Gives each operator a certificate, and returns the digests of their keys for the browser. */
function certify(operators: readonly Party[]): string[] {
  const authority = new OwnAuthority()
  try {
    return operators.map((operator) => {
      const { certificate, key } = authority.certify(`DNS:${operator.name[0]}.example`)
      writeFileSync(operator.at('web.pem'), certificate + key, { mode: 0o600 })
      const publicKey = new X509Certificate(certificate).publicKey.export({ type: 'spki', format: 'der' })
      return createHash('sha256').update(publicKey).digest('base64')
    })
  } finally {
    authority.remove()
  }
}

/** Serves the page with the files in the publisher's home, and lets a customer write through it. */
async function writeInPage(publisher: Party, port: number, flags: readonly string[]): Promise<unknown> {
  const stdin = { contents: PAGE, resolveDir: source('../..') }
  const { outputFiles } = await build({ stdin, bundle: true, platform: 'browser', format: 'iife', write: false })
  const server = createServer(({ url }, response) =>
    response.end(url === '/page-settings.json' ? readFileSync(publisher.at('page-settings.json')) : ''),
  ).listen(port, '127.0.0.1')
  await once(server, 'listening')
  const token = readFileSync(publisher.at('bank/customers.token'), 'utf8').trim()
  try {
    return await withChromium(
      async (browser) => {
        const page = await browser.newPage()
        await page.goto(`http://127.0.0.1:${port}/`)
        await page.addScriptTag({ content: outputFiles[0]?.text ?? '' })
        return page.evaluate(`offer(${JSON.stringify(token)})`)
      },
      { offline: false, flags },
    )
  } finally {
    server.close()
  }
}

async function followChecklist(operators: Operators, database: PostgresServer): Promise<void> {
  const { all, values, network } = operators
  const [alice, bob, carol, dan] = all
  const [pagePort = 0, peerPort = 0] = await freePorts(2)
  const pins = certify(all)
  cpSync(source('../../examples/auction/auction.mjs'), alice.at('machine.js'))
  writeFileSync(alice.at('values.yaml'), 'feePercent: 5\n')
  writeFileSync(carol.at('database-url'), `${database.url().replace('@', ':secret@')}\n`, { mode: 0o600 })
  values.set('--distance 20', '--distance 20 --retention 10s')
  values.set('https://shop.example', `http://127.0.0.1:${pagePort}`)
  // Another test may use the default port at the same time.
  values.set('--out reports', `--out reports --api http://127.0.0.1:${peerPort}`)

  await operators.follow(1)
  for (const operator of all) operators.send(operator, `musig/keys/${operator.name}.pub.json`, [alice])
  const [created = ''] = await operators.follow(2)
  operators.send(alice, 'bank.cluster.tar', [bob, carol, dan])
  const fingerprint = found(created, /Fingerprint: .*/)
  for (const output of [created, ...(await operators.follow(3))]) {
    assert.equal(found(output, /Fingerprint: .*/), fingerprint)
    assert.doesNotMatch(output, /Warning/)
    if (output !== created) assert.match(output, /"feePercent": 5/)
  }
  assert.equal(
    new Set(all.map((operator) => readFileSync(operator.at('bank/customers.token'), 'utf8'))).size,
    all.length,
  )
  await operators.follow(4)
  const [peer = ''] = await operators.follow(5, { lines: [0, 1] })
  values.set('KEY', found(peer, /(?<=--peer )[0-9a-f]{64}/))
  for (const operator of all) await operators.awaitStatus(operator, (status) => status.startsWith('Healthy'))
  await operators.follow(5, { lines: [1, 3] })
  for (const status of await operators.follow(6)) assert.doesNotMatch(status, /token|access file|Warning/)

  await operators.follow(7)
  const hosts = [...'abcd'].map((host) => `MAP ${host}.example ${network}.${host.charCodeAt(0)}`)
  const flags = [`--host-resolver-rules=${hosts}`, `--ignore-certificate-errors-spki-list=${pins}`, '--no-proxy-server']
  const { txId, ...outcome } = (await writeInPage(alice, pagePort, flags)) as { txId: string }
  assert.deepEqual(outcome, { verified: true, ok: true })
  const select = `SELECT value->>'seller' AS seller FROM musig_state WHERE key = 'lot:vase'`
  const hasRow = async () => (await database.query(select).catch(() => []))[0]?.['seller'] === 'ann'
  await until(() => `the row\n${operators.services.log}`, hasRow, LIMIT_MS, 250)

  const { epoch } = JSON.parse(await dan.run('musig cluster status --cluster bank --json'))
  await operators.awaitStatus(dan, (status) => Number.parseInt(JSON.parse(status).fullHead, 10) >= epoch, '--json')
  await operators.follow(8, { lines: [0, 1] })
  const head = found(
    readFileSync(dan.at('head.txt'), 'utf8'),
    /(?<=^\d{4}-\d\d-\d\dT\S+Z )\d+(?=(:[0-9a-f]{64}){3}\n$)/,
  )
  const file = dan.at('root/var/lib/musig/dan/epochs', epochFileName(Number(head)))
  await until(file, () => existsSync(file), LIMIT_MS)
  values.set('head.txt)"', `head.txt)" --tx ${txId}`)
  const [audit = ''] = await operators.follow(8, { lines: [1, 2] })
  assert.match(audit, /^Valid(?!, but)/m)
  assert.ok(audit.includes(txId), audit)
}

if (chromiumPath === undefined) skipped(1, 'there is no Chromium on this machine', 'chromium')
else if (noServer() !== undefined) skipped(1, String(noServer()), 'postgres')
else if (!hasOpenssl() || process.platform !== 'linux')
  skipped(1, 'the hosts need openssl and Linux’s loopback addresses')
else
  test('four operators reach a verified write, a row and a valid audit, in few steps', async () => {
    const operators = new Operators()
    const database = await PostgresServer.start('secret')
    try {
      await followChecklist(operators, database)
    } finally {
      await operators.services.end()
      await database.remove()
      rmSync(operators.folder, { recursive: true, force: true })
    }
    for (const { name } of operators.all) {
      const typed = operators.typed.flatMap(({ operator, command }) => (operator === name ? command : []))
      const listed = steps.flatMap(({ role, commands }) => (role === 'everyone' || role === name ? commands : []))
      assert.deepEqual(typed, listed)
      assert.ok(typed.length <= MAX_COMMANDS, typed.join('\n'))
    }
    assert.ok(operators.handovers.length <= MAX_HANDOVERS, operators.handovers.join('\n'))
  })

test.run()
