/**
 * Simulates hosts on one machine. Each host has a network namespace with its own address. The hosts
 * are grouped into regions, and packets between regions are delayed and sometimes lost, for TCP as
 * for any other protocol. No traffic reaches another network.
 *
 * host ── bridge of its region ── filter that delays and drops ── bridge of all regions
 */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/** A region: its delay to the central bridge and its packet loss rate, in both directions. */
export interface Region {
  delayMs: number
  lossPercent: number
}

/** The address prefix: a network that is reserved for documentation and is not routed. */
const PREFIX = '198.51.100'
const TOOLS = ['ip', 'vde_switch', 'wirefilter']

/** The reason why this machine cannot simulate hosts, or undefined if it can. */
export function noHosts(): string | undefined {
  if (process.platform !== 'linux' || process.getuid?.() !== 0) return 'network namespaces need root on Linux'
  const missing = TOOLS.find((tool) => spawnSync('sh', ['-c', `command -v ${tool}`]).status !== 0)
  if (missing) return `there is no ${missing} on this machine (Debian: apt install iproute2 vde-switch vde-wirefilter)`
  const name = `musig-${process.pid}-try`
  const made = spawnSync('ip', ['netns', 'add', name], { encoding: 'utf8' })
  spawnSync('ip', ['netns', 'delete', name])
  if (made.status !== 0) return `no network namespace can be made here: ${made.stderr.trim()}`
  return existsSync('/dev/net/tun') ? undefined : 'there is no /dev/net/tun'
}

/** Removes the namespaces of tests that were killed. */
function removeAbandoned(): void {
  const { stdout } = spawnSync('ip', ['netns', 'list'], { encoding: 'utf8' })
  for (const [name, pid] of stdout.matchAll(/^musig-(\d+)-\S+/gm))
    if (!existsSync(`/proc/${pid}`)) spawnSync('ip', ['netns', 'delete', name])
}

export class Hosts {
  readonly #name = `musig-${process.pid}`
  readonly #folder = mkdtempSync(join(tmpdir(), 'musig-hosts-'))
  readonly #filters: ChildProcess[] = []
  #count = 0

  /** Creates the regions and the network between them. */
  constructor(regions: readonly Region[]) {
    removeAbandoned()
    this.#ip('netns', 'add', this.#middle)
    this.#inMiddle('link', 'add', 'middle', 'type', 'bridge')
    this.#inMiddle('link', 'set', 'middle', 'up')
    for (const [i, region] of regions.entries()) this.#addRegion(i, region)
  }

  /** Adds a host to a region and returns its number. */
  add(region: number): number {
    const host = this.#count++
    const name = this.#nameOf(host)
    this.#ip('netns', 'add', name)
    this.#inMiddle('link', 'add', `h${host}`, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', name)
    this.#inMiddle('link', 'set', `h${host}`, 'master', `r${region}`, 'up')
    this.#ip('-n', name, 'address', 'add', `${this.addressOf(host)}/24`, 'dev', 'eth0')
    for (const link of ['lo', 'eth0']) this.#ip('-n', name, 'link', 'set', link, 'up')
    return host
  }

  addressOf(host: number): string {
    return `${PREFIX}.${host + 1}`
  }

  /** The command that runs a program on a host. */
  on(host: number, program: string, args: readonly string[]): [string, string[]] {
    return ['ip', ['netns', 'exec', this.#nameOf(host), program, ...args]]
  }

  /** Cuts a region off from the others, or lets it reach them again. */
  cut(region: number, isCut: boolean): void {
    this.#inMiddle('link', 'set', `b${region}`, isCut ? 'down' : 'up')
  }

  end(): void {
    for (const filter of this.#filters) filter.kill('SIGKILL')
    for (let host = 0; host < this.#count; host++) spawnSync('ip', ['netns', 'delete', this.#nameOf(host)])
    spawnSync('ip', ['netns', 'delete', this.#middle])
    rmSync(this.#folder, { recursive: true, force: true })
  }

  get #middle(): string {
    return `${this.#name}-middle`
  }

  #nameOf(host: number): string {
    return `${this.#name}-${host}`
  }

  #addRegion(i: number, { delayMs, lossPercent }: Region): void {
    const [near, far, socket] = [`a${i}`, `b${i}`, join(this.#folder, `${i}`)]
    this.#inMiddle('link', 'add', `r${i}`, 'type', 'bridge')
    for (const [tap, bridge] of [
      [near, `r${i}`],
      [far, 'middle'],
    ] as const) {
      this.#inMiddle('tuntap', 'add', tap, 'mode', 'tap')
      this.#inMiddle('link', 'set', tap, 'master', bridge, 'up')
    }
    this.#inMiddle('link', 'set', `r${i}`, 'up')
    this.#start('vde_switch', ['--hub', '--tap', near, '--sock', socket])
    const faults = ['-d', String(delayMs), ...(lossPercent > 0 ? ['-l', String(lossPercent)] : [])]
    // The filter exits if the switch does not exist yet, so wait for the switch.
    const filter = 'while [ ! -S "$0/ctl" ]; do sleep 0.1; done; exec wirefilter "$@"'
    this.#start('sh', ['-c', filter, socket, '-v', `${socket}:tap://${far}`, ...faults])
  }

  /**
   * Starts a network helper program. Its stdin stays open, because it exits at the end of input.
   */
  #start(program: string, args: readonly string[]): void {
    const child = spawn('ip', ['netns', 'exec', this.#middle, program, ...args], {
      stdio: ['pipe', 'ignore', 'ignore'],
    })
    this.#filters.push(child)
  }

  #inMiddle(...args: string[]): void {
    this.#ip('-n', this.#middle, ...args)
  }

  #ip(...args: string[]): void {
    const { status, stderr } = spawnSync('ip', args, { encoding: 'utf8' })
    if (status !== 0) throw new Error(`ip ${args.join(' ')}: ${stderr.trim()}`)
  }
}
