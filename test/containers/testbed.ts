/**
 * Real Docker and Kubernetes hosts on this machine, which the scripts in `testbed/` create. They
 * have no route to any other network (scripts/fault-tests/README.md, *Containers*).
 */
import { appendFileSync, existsSync, mkdirSync, readFileSync, symlinkSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { execa } from 'execa'
import { whyNoNamespace } from '../tools/cluster/namespace.js'
import { until } from '../until.js'

export const PROJECT = fileURLToPath(new URL('../..', import.meta.url))
/** Has every command and its output, so that a run can be followed, and a failure understood. */
export const TRANSCRIPT = join(PROJECT, 'tmp/containers.log')

const MAIN = join(PROJECT, 'test/containers/testbed/main.sh')
const TOOLS = join(process.env['XDG_CACHE_HOME'] ?? join(homedir(), '.cache'), 'musig/container-tools')
const CONTROLLERS = ['cpu', 'cpuacct', 'cpuset', 'memory', 'devices', 'freezer', 'blkio', 'pids', 'name=systemd']
/** The longest that one command or wait may take. It is generous, because the machine may be busy. */
export const LIMIT_MS = 480_000

/** Downloads the programs that the cache lacks. Returns why the testbed cannot run here, if so. */
export async function whyNoTestbed(): Promise<string | undefined> {
  const reason = whyNoNamespace(['unshare', 'nsenter', 'pgrep', 'sysctl', 'openssl', 'curl'])
  if (reason) return reason
  const isDebian12 = existsSync('/etc/debian_version') && readFileSync('/etc/debian_version', 'utf8').startsWith('12.')
  if (!isDebian12 || process.arch !== 'x64') return 'Docker and Kubernetes are tested only on Debian 12 for x86-64'
  const cgroups = readFileSync('/proc/self/cgroup', 'utf8')
  const missing = CONTROLLERS.find((name) => !cgroups.includes(`:${name}:`))
  if (missing) return `the hosts of Kubernetes need cgroup v1, with a hierarchy for ${missing} alone`
  const options = { env: { PROJECT, TOOLS }, reject: false, stdin: 'ignore' } as const
  const { failed, stderr } = await execa('bash', [MAIN, 'download_programs'], options)
  return failed ? `the programs of Docker and Kubernetes are missing: ${stderr.split('\n').at(-1)}` : undefined
}

export function record(text: string): void {
  appendFileSync(TRANSCRIPT, `${new Date().toISOString().slice(11, 19)} ${text}\n`)
}

export class Testbed {
  #stop: (() => Promise<unknown>) | undefined

  /** `folder` must be empty, and is removed when the testbed stops. */
  constructor(readonly folder: string) {}

  /** The processor time that everything in the testbed has used. */
  get usedSeconds(): number {
    return Number(readFileSync(join(this.folder, 'cgroups/cpuacct/cpuacct.usage'), 'utf8')) / 1e9
  }

  async start(): Promise<void> {
    mkdirSync(join(this.folder, 'bin'))
    symlinkSync(process.execPath, join(this.folder, 'bin/node'))
    symlinkSync(join(PROJECT, 'bin/run.js'), join(this.folder, 'bin/musig'))
    // In a process group of its own, the script outlives a test that is killed, and cleans up.
    const script = execa('bash', [MAIN, 'run_testbed'], { ...this.#options, detached: true })
    this.#stop = () => {
      script.stdin.end()
      return script
    }
    await Promise.race([script, until('the namespaces exist', () => existsSync(join(this.folder, 'ready')))])
  }

  /** Throws if a cgroup is left behind. */
  async stop(): Promise<void> {
    await this.#stop?.()
  }

  /** Starts a program, or a function of the scripts, inside the outer namespaces. */
  spawn(command: readonly string[]) {
    return execa('bash', [MAIN, 'inside', ...command], { ...this.#options, all: true, reject: false })
  }

  /** Returns the output of a program or function. Throws if it fails, or has not ended in time. */
  async run(...command: string[]): Promise<string> {
    const running = this.spawn(command)
    running.stdin.end()
    let output = ''
    running.all.on('data', (chunk) => {
      output += chunk
    })
    // Killing the script would not end the command inside the namespaces. That ends with the testbed.
    const timeout = new Promise<undefined>((resolve) =>
      AbortSignal.timeout(LIMIT_MS).addEventListener('abort', () => resolve(undefined)),
    )
    const result = await Promise.race([running, timeout])
    if (result && !result.failed) return result.all
    throw new Error(`${command.at(-1)} ${result ? `ended with code ${result.exitCode}` : 'did not end'}:\n${output}`)
  }

  /** No variable of the caller applies, so no proxy or real cluster can be reached by mistake. */
  get #options() {
    const tools = ['debian/usr/bin', 'debian/usr/sbin', 'kubernetes/bin'].map((path) => join(TOOLS, path))
    const env = {
      ...{ PROJECT, TOOLS, WORK: this.folder, HOME: this.folder, NO_COLOR: '1' },
      PATH: [join(this.folder, 'bin'), ...tools, '/usr/bin', '/usr/sbin'].join(':'),
      KUBECONFIG: join(this.folder, 'kubeconfig'),
      DOCKER_HOST: `unix://${join(this.folder, 'docker.sock')}`,
      DOCKER_CONFIG: join(this.folder, 'docker'),
    }
    return { env, extendEnv: false }
  }
}
