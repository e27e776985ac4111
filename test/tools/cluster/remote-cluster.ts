/**
 * Test fixture: a cluster of seven operators, each with its own host and signer in one of three
 * regions. It is created and reconfigured with the commands of docs/operating/, and used from an
 * eighth host. Operators exchange only the files that these commands write.
 */
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { copyFileSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import * as assert from 'uvu/assert'
import type { ClusterStatus } from '../../../src/lib/tools/cluster/status/collect-status.js'
import { bundled } from '../../bundled-scripts.js'
import { Bench, BIN } from '../../commands/musig.js'
import { until } from '../../until.js'
import { installedServices, type Service, Services } from './deployment-targets.js'
import { Hosts, type Region } from './hosts.js'

export const N = 7
/**
 * The one-way delays between regions are 34, 74 and 100 ms, as between Virginia, Ireland and Tokyo
 * in `musig sim run --wide-area`.
 */
const REGIONS: readonly Region[] = [
  { delayMs: 4, lossPercent: 0.5 },
  { delayMs: 30, lossPercent: 0.5 },
  { delayMs: 70, lossPercent: 0.5 },
]
const NAMES = ['virginia', 'ireland', 'tokyo']
const DISTANCE_MS = 100
const LEVEL_MS = 120_000
const LOOK_MS = 200

const run = promisify(execFile)
const program = await bundled(new URL('./remote-load.ts', import.meta.url))

/** The clients' observations during the transfers, and the violated invariants. */
export interface Loaded {
  sent: number
  executed: number
  violations: unknown[]
}

export class FarCluster {
  readonly hosts = new Hosts(REGIONS)
  readonly #bench = new Bench()
  readonly #services = new Services()
  readonly #operators = Array.from({ length: N }, (_, i) => this.hosts.add(i % REGIONS.length))
  readonly #user = this.hosts.add(0)
  /** How the signer of each operator is started. */
  readonly #signers = new Map<number, Service>()
  readonly #loads: ChildProcess[] = []

  /**
   * Creates the cluster and connects the user. `flags` are additional flags for all signers. The
   * cluster has no retention period, which would rule out `--snapshot-every`.
   */
  async found(tree: 'random' | 'regional', flags: readonly string[] = []): Promise<void> {
    const founders = await Promise.all(this.#operators.map((host) => this.#makeKey(host, `op-${host}`)))
    const far = [`--distance=${DISTANCE_MS}`, `--tree=${tree}`, '--retention=off', `--out=${this.#at('founded')}`]
    await this.#musig(0, 'manifest create bank', ...founders, ...far)
    await this.#musig(0, 'access add alice', `--file=${this.#at('access.json')}`, `--out=${this.#at('alice.token')}`)
    for (const host of this.#operators) {
      await this.#install(host, this.#at('founded', 'addresses.json'), this.#at(`deployed-${host}`), flags)
      this.start(host)
    }
    const apis = this.#at('deployed-0', 'api.json')
    const connects = () => this.#connect(this.#manifest, apis)
    await until(() => `a signer answers\n${this.#services.log}`, connects, LEVEL_MS)
    await this.allSign()
  }

  /** Runs a command as the user. */
  use(command: string, ...more: string[]): Promise<Record<string, unknown>> {
    return this.#musig(this.#user, command, ...more)
  }

  /** Sends transfers from the user's host until the returned function is called. */
  load(): () => Promise<Loaded> {
    const args = [program, this.#home(this.#user), 'bank', String(this.#loads.length)]
    const [command, words] = this.hosts.on(this.#user, process.execPath, args)
    const child = spawn(command, words, { stdio: ['pipe', 'pipe', 'inherit'] })
    this.#loads.push(child)
    let printed = ''
    child.stdout.setEncoding('utf8').on('data', (text: string) => {
      printed += text
    })
    const ended = new Promise<number | null>((resolve) => child.on('close', resolve))
    return async () => {
      child.stdin.end()
      assert.is(await ended, 0)
      return JSON.parse(printed) as Loaded
    }
  }

  /** Waits until all current signers are voting. */
  async allSign(): Promise<void> {
    const isSigning = async () =>
      (await this.#signersNow()).every(({ state, evictedIn }) => state === 'ready' || evictedIn !== null)
    await until(() => `all sign\n${this.#services.log}`, isSigning, LEVEL_MS, LOOK_MS)
  }

  /** Waits until this many more batches are executed. */
  async executes(more: number): Promise<void> {
    let least = Number.POSITIVE_INFINITY
    const isExecuted = async () => {
      const executed = Math.max(...(await this.#signersNow()).map((signer) => signer.executed ?? 0))
      least = Math.min(least, executed + more)
      return executed >= least
    }
    await until(`${more} more are executed`, isExecuted, LEVEL_MS, LOOK_MS)
  }

  start(host: number, ...flags: string[]): void {
    const { args, ...service } = this.#signerOf(host)
    this.#services.start({ ...service, args: [...args, ...flags] }, (program, words) =>
      this.hosts.on(host, program, words),
    )
  }

  async stop(host: number): Promise<void> {
    assert.is(await this.#services.stop(this.#signerOf(host)), 0)
  }

  /** Simulates the failure of an operator's machine, with the loss of all its signer's data. */
  async lose(host: number): Promise<void> {
    const signer = this.#signerOf(host)
    await this.#services.stop(signer, 'SIGKILL')
    const state = join(this.#machine(host), 'var/lib')
    for (const folder of readdirSync(state)) {
      rmSync(join(state, folder, signer.name), { recursive: true })
      // systemd would recreate this folder.
      mkdirSync(join(state, folder, signer.name))
    }
  }

  /** What the signer of an operator has logged since it was started. */
  logOf(host: number): string {
    return this.#services.logOf(this.#signerOf(host))
  }

  async end(): Promise<void> {
    for (const load of this.#loads) load.kill('SIGKILL')
    await this.#services.end()
    this.hosts.end()
    this.#bench.remove()
  }

  /** Runs a command on a host, with that host's own home folder. */
  async #musig(host: number, command: string, ...more: string[]): Promise<Record<string, unknown>> {
    const words = [BIN, ...command.split(' '), ...more, '--json']
    const env = { ...process.env, NO_COLOR: '1', MUSIG_HOME: this.#home(host) }
    const { stdout } = await run(...this.hosts.on(host, process.execPath, words), { env, maxBuffer: 64 * 1024 * 1024 })
    return JSON.parse(stdout) as Record<string, unknown>
  }

  /**
   * Generates a key, and returns what the operator sends to the others: the public key and the
   * address.
   */
  async #makeKey(host: number, name: string): Promise<string> {
    await this.#musig(host, `keys gen --name ${name} --region ${NAMES[host % NAMES.length]} --insecure`)
    const half = this.#at(`${name}.pub.json`)
    copyFileSync(join(this.#home(host), 'keys', `${name}.pub.json`), half)
    return `${half}=wss://${this.hosts.addressOf(host)}:7000`
  }

  /** Installs the service of the signer whose key is on a host. */
  async #install(host: number, addresses: string, out: string, flags: readonly string[]): Promise<void> {
    const files = [`--manifest=${this.#manifest}`, `--addresses=${addresses}`, `--out=${out}`]
    // This cluster has no retention period, so a history would keep the signers from pruning its open epoch.
    const { signers } = await this.#musig(host, 'deploy systemd', '--no-keep-history', ...files)
    const [{ name }] = signers as [{ name: string }]
    copyFileSync(this.#at('access.json'), join(out, name, 'access.json'))
    const environment = join(out, name, 'environment')
    writeFileSync(environment, [readFileSync(environment, 'utf8').trim(), ...flags].join(' '))
    const service = installedServices(out, this.#machine(host)).services.find((one) => one.name === name)
    assert.ok(service)
    this.#signers.set(host, service)
  }

  async #connect(manifest: string, apis: string): Promise<true> {
    const files = [`--manifest=${manifest}`, `--addresses=${apis}`, `--token-file=${this.#at('alice.token')}`]
    await this.use('cluster connect bank', ...files)
    return true
  }

  async #signersNow(): Promise<ClusterStatus['signers']> {
    return ((await this.use('cluster status --cluster bank')) as unknown as ClusterStatus).signers
  }

  #signerOf(host: number): Service {
    const service = this.#signers.get(host)
    assert.ok(service)
    return service
  }

  /** The first manifest of the cluster. */
  get #manifest(): string {
    return this.#at('founded', 'manifest.json')
  }

  /** The root of a host's file system. */
  #machine(host: number): string {
    return this.#at(`machine-${host}`)
  }

  #home(host: number): string {
    return this.#at(`home-${host}`)
  }

  #at(...path: string[]): string {
    return join(this.#bench.folder, ...path)
  }
}
