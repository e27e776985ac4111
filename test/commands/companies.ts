/**
 * Test fixture: companies with their own homes and loopback addresses, whose signers run with TLS from
 * the folders that `musig deploy` writes. Their commands run in the test's process and folder.
 */
import { randomInt } from 'node:crypto'
import { readFileSync, rmSync } from 'node:fs'
import { get } from 'node:https'
import { join } from 'node:path'
import * as assert from 'uvu/assert'
import { present } from '../../src/lib/base/errors.js'
import { installedServices, type Service, Services } from '../tools/cluster/deployment-targets.js'
import { until } from '../until.js'
import { Bench, BIN, type Outcome } from './musig.js'

export const FOUNDERS = ['alice', 'bob', 'carol', 'dan']

export class Companies {
  readonly bench = new Bench()
  readonly services = new Services()
  readonly #installed = new Map<string, Service>()
  /** Other tests may use the same ports at the same time. */
  readonly #network = `127.${randomInt(1, 255)}.${randomInt(1, 255)}`
  readonly #hosts = new Map<string, string>()
  #lastHost = 0

  constructor() {
    process.chdir(this.bench.folder)
  }

  /** Gives a company a new host, and returns its link address. */
  newAddress(name: string): string {
    this.#hosts.set(name, `${this.#network}.${++this.#lastHost}`)
    return this.addressOf(name)
  }

  addressOf(name: string): string {
    return `wss://${this.#hosts.get(name)}:7000`
  }

  apiOf(name: string): string {
    return `https://${this.#hosts.get(name)}:7443`
  }

  homeOf(name: string): string {
    return join(this.bench.folder, name, 'home')
  }

  try(name: string, command: string): Promise<Outcome> {
    return this.bench.here([...command.split(' '), `--home=${this.homeOf(name)}`])
  }

  /** Runs a command that must succeed, and returns all that it has printed. */
  async run(name: string, command: string): Promise<string> {
    const { code, stdout, stderr } = await this.try(name, command)
    assert.is(code, 0, `${name}: musig ${command}\n${stdout}${stderr}`)
    return stdout + stderr
  }

  /** Returns the company's public file and its address, as `manifest create` and `--admit` take them. */
  async newKey(name: string, run = this.run.bind(this)): Promise<string> {
    await run(name, `keys gen --name ${name} --insecure`)
    return `${name}/home/keys/${name}.pub.json=${this.newAddress(name)}`
  }

  /** Creates the cluster “bank”, and installs the founders' services. */
  async found(flags: string, run = this.run.bind(this)): Promise<void> {
    const signers: string[] = []
    for (const name of FOUNDERS) signers.push(await this.newKey(name, run))
    await run('alice', `manifest create bank ${signers.join(' ')} --distance 1 ${flags}`)
    for (const name of FOUNDERS) {
      await run(name, `deploy systemd bank.cluster.tar --no-keep-history --out ${name}/bank`)
      this.install(name)
    }
  }

  /** Runs the `install.sh` of a folder. The files go below NAME/root, which stands for the company's machine. */
  install(name: string, folder = `${name}/bank`): void {
    const { services } = installedServices(join(this.bench.folder, folder), join(this.bench.folder, name, 'root'))
    this.#installed.set(name, present(services[0], 'a service'))
  }

  start(name: string, flags: readonly string[] = [], bin = BIN): void {
    const service = present(this.#installed.get(name), 'an installed service')
    this.services.start({ ...service, args: [...service.args, ...flags] }, (node, [, ...words]) => [
      node,
      [bin, ...words],
    ])
  }

  async stop(name: string): Promise<void> {
    await this.services.stop(present(this.#installed.get(name), 'an installed service'))
  }

  /** Deploys, installs and starts the signer of a key that has joined. */
  async startAdded(name: string, out = `${name}/bank`): Promise<void> {
    await this.run(
      name,
      `deploy systemd bank.cluster.tar --address ${this.addressOf(name)} --no-keep-history --out ${out}`,
    )
    rmSync(`${name}/root`, { recursive: true, force: true })
    await this.run(name, `signer init --store ${name}/root/var/lib/musig/${name}/store`)
    this.install(name, out)
    this.start(name)
  }

  /** Proposes a step as the first of these companies, lets all of them approve it, and submits it. */
  async reconfigure(names: readonly string[], file: string, step: string): Promise<string[]> {
    const [proposer = ''] = names
    const printed = [await this.run(proposer, `manifest propose ${step} --out ${file}.json --cluster bank`)]
    for (const name of names) printed.push(await this.run(name, `manifest approve ${file}.json --cluster bank`))
    await this.run(
      proposer,
      `manifest change ${file}.json ${names.map((name) => `${file}.${name}.json`).join(' ')} --cluster bank`,
    )
    return printed
  }

  async awaitHealthy(name: string): Promise<string> {
    let status = ''
    const isHealthy = async () => {
      status = (await this.try(name, 'cluster status --cluster bank')).stdout
      return status.startsWith('Healthy')
    }
    await until(() => `${status}\n${this.services.log}`, isHealthy, 90_000, 500)
    return status
  }

  /** The HTTP status with which a company's signer answers a read, or 0. Use a path of `/api/events` for a stream. */
  statusAt(name: string, token: string, path = '/api/transactions', onEnd?: () => void): Promise<number> {
    const options = { rejectUnauthorized: false, agent: false, headers: { authorization: `Bearer ${token}` } }
    return new Promise((resolve) => {
      get(this.apiOf(name) + path, options, (response) => {
        resolve(response.resume().on('close', () => onEnd?.()).statusCode ?? 0)
      }).on('error', () => resolve(0))
    })
  }

  async awaitStatus(names: readonly string[], token: string, status: number): Promise<void> {
    for (const name of names)
      await until(
        () => `${name} answers ${status}\n${this.services.log}`,
        async () => (await this.statusAt(name, token)) === status,
        60_000,
        200,
      )
  }

  async end(): Promise<void> {
    await this.services.end()
    process.chdir('/')
    this.bench.remove()
  }
}

export const tokenIn = (file: string): string => readFileSync(file, 'utf8').trim()
