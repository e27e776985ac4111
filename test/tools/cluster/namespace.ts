/**
 * One network namespace with several addresses and no route to any other network. Each program
 * gets a hosts file of its own, so programs see names as if they ran on different hosts.
 */
import { type ChildProcess, execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'

/** A program that runs in the namespace. */
export interface Program {
  stdout: string
  stderr: string
  /** Resolves with the exit code. */
  ended: Promise<number | null>
  stop(): Promise<void>
}

/** The IP address of each host name. */
export type HostsFile = Readonly<Record<string, string>>

/** Why this machine cannot run these programs in a namespace; undefined if it can. */
export function whyNoNamespace(programs: readonly string[]): string | undefined {
  if (process.platform !== 'linux' || process.getuid?.() !== 0) return 'network namespaces need root on Linux'
  const missing = ['ip', ...programs].find((name) => spawnSync('sh', ['-c', `command -v ${name}`]).status !== 0)
  if (missing) return `there is no ${missing} on this machine`
  const { status } = spawnSync('unshare', ['--net', '--mount', 'true'])
  return status === 0 ? undefined : 'this machine does not permit network namespaces'
}

export class Namespace {
  readonly #name = `musig-${process.pid}-single`
  readonly #children = new Set<ChildProcess>()
  #started = 0

  /** Programs run in `folder`, with the environment `env`. */
  constructor(
    addresses: readonly string[],
    private readonly folder: string,
    private readonly env: NodeJS.ProcessEnv,
  ) {
    execFileSync('ip', ['netns', 'add', this.#name])
    execFileSync('ip', ['-n', this.#name, 'link', 'set', 'lo', 'up'])
    for (const address of addresses) execFileSync('ip', ['-n', this.#name, 'address', 'add', address, 'dev', 'lo'])
  }

  start(hosts: HostsFile, command: readonly string[]): Program {
    const file = join(this.folder, `hosts-${this.#started++}`)
    const lines = Object.entries({ localhost: '127.0.0.1', ...hosts }).map(([name, ip]) => `${ip} ${name}\n`)
    writeFileSync(file, lines.join(''))
    const withHosts = ['sh', '-c', 'mount --bind "$0" /etc/hosts && exec "$@"', file, ...command]
    const child = spawn('ip', ['netns', 'exec', this.#name, ...withHosts], {
      cwd: this.folder,
      env: this.env,
      stdio: ['ignore', 'pipe', 'pipe'],
    })
    this.#children.add(child)
    const ended = once(child, 'close').then(() => {
      this.#children.delete(child)
      return child.exitCode
    })
    const stop = async () => {
      child.kill()
      await ended
    }
    const program: Program = { stdout: '', stderr: '', ended, stop }
    for (const stream of ['stdout', 'stderr'] as const)
      child[stream].setEncoding('utf8').on('data', (text: string) => {
        program[stream] += text
      })
    return program
  }

  /** Runs a program to its end. */
  async run(
    hosts: HostsFile,
    command: readonly string[],
  ): Promise<{ code: number | null; stdout: string; stderr: string }> {
    const program = this.start(hosts, command)
    const code = await program.ended
    return { code, stdout: program.stdout, stderr: program.stderr }
  }

  /** Stops all programs that still run. */
  async stopAll(): Promise<void> {
    await Promise.all([...this.#children].map((child) => child.kill() && once(child, 'close')))
  }

  remove(): void {
    execFileSync('ip', ['netns', 'delete', this.#name])
  }
}
