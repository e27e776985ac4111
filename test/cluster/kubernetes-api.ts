/**
 * A Kubernetes control plane without nodes: it validates and stores objects, but runs nothing. It
 * needs etcd, kube-apiserver and kubectl.
 */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { generateKeyPairSync } from 'node:crypto'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { freePorts } from '../free-ports.js'
import { until } from '../until.js'

const PROGRAMS = ['etcd', 'kube-apiserver', 'kubectl']
const TOKEN = 'tests'

export class KubernetesApi {
  /** Whether the required programs are installed. */
  static get isHere(): boolean {
    return PROGRAMS.every((program) => !spawnSync(program, ['--help'], { stdio: 'ignore' }).error)
  }

  readonly #folder: string
  readonly #running: { child: ChildProcess; ended: Promise<unknown> }[] = []
  #url = ''

  constructor(folder: string) {
    this.#folder = folder
  }

  async start(): Promise<void> {
    mkdirSync(this.#folder)
    const [client, peer, port] = (await freePorts(3)).map((free) => `http://127.0.0.1:${free}`)
    const key = this.#file('key.pem', generateKeyPairSync('rsa', keyForm).privateKey)
    this.#url = `${port}`.replace('http:', 'https:')
    this.#run('etcd', {
      'data-dir': join(this.#folder, 'etcd'),
      'listen-client-urls': client,
      'advertise-client-urls': client,
      'listen-peer-urls': peer,
      'initial-advertise-peer-urls': peer,
      'initial-cluster': `default=${peer}`,
    })
    this.#run('kube-apiserver', {
      'etcd-servers': client,
      'bind-address': '127.0.0.1',
      'secure-port': new URL(this.#url).port,
      'advertise-address': '127.0.0.1',
      'endpoint-reconciler-type': 'none',
      'cert-dir': this.#folder,
      'service-account-key-file': key,
      'service-account-signing-key-file': key,
      'service-account-issuer': this.#url,
      'service-cluster-ip-range': '10.0.0.0/24',
      'authorization-mode': 'AlwaysAllow',
      'token-auth-file': this.#file('tokens.csv', `${TOKEN},tests,1,system:masters`),
    })
    await until('Kubernetes answers', () => this.kubectl('get', '--raw', '/readyz').stdout === 'ok', 60_000, 500)
  }

  kubectl(...args: string[]) {
    const access = ['--server', this.#url, '--token', TOKEN, '--insecure-skip-tls-verify']
    const env = { ...process.env, KUBECONFIG: '/dev/null', HOME: this.#folder }
    return spawnSync('kubectl', [...access, ...args], { encoding: 'utf8', env })
  }

  async end(): Promise<void> {
    for (const { child } of this.#running) child.kill('SIGKILL')
    await Promise.all(this.#running.map(({ ended }) => ended))
  }

  #run(program: string, flags: Record<string, string | undefined>): void {
    const args = Object.entries(flags).map(([name, value]) => `--${name}=${value}`)
    const child = spawn(program, args, { stdio: 'ignore' })
    this.#running.push({ child, ended: new Promise((resolve) => child.on('close', resolve)) })
  }

  #file(name: string, text: string): string {
    writeFileSync(join(this.#folder, name), text, { mode: 0o600 })
    return join(this.#folder, name)
  }
}

const keyForm = {
  modulusLength: 2048,
  privateKeyEncoding: { type: 'pkcs8', format: 'pem' },
  publicKeyEncoding: { type: 'spki', format: 'pem' },
} as const
