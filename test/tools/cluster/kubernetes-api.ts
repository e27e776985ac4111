/**
 * A Kubernetes control plane on loopback, without nodes: it validates and stores objects, and can
 * create and delete pods, but runs no container.
 */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { generateKeyPairSync } from 'node:crypto'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { freePorts } from '../../free-ports.js'
import { until } from '../../until.js'

const PROGRAMS = ['etcd', 'kube-apiserver', 'kube-controller-manager', 'kubectl']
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
    const config = {
      ...{ apiVersion: 'v1', kind: 'Config', 'current-context': 'tests' },
      clusters: [{ name: 'tests', cluster: { server: this.#url, 'insecure-skip-tls-verify': true } }],
      users: [{ name: 'tests', user: { token: TOKEN } }],
      contexts: [{ name: 'tests', context: { cluster: 'tests', user: 'tests' } }],
    }
    this.#file('kubeconfig', JSON.stringify(config))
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

  get kubeconfig(): string {
    return join(this.#folder, 'kubeconfig')
  }

  /** Starts the controllers that create and delete the pods and claims of a StatefulSet. */
  startControllers(): void {
    this.#run('kube-controller-manager', {
      kubeconfig: this.kubeconfig,
      controllers: 'statefulset,serviceaccount,pvc-protection',
      'leader-elect': 'false',
      'bind-address': '127.0.0.1',
      'secure-port': '0',
    })
  }

  kubectl(...args: string[]) {
    const env = { ...process.env, KUBECONFIG: '/dev/null', HOME: this.#folder }
    return spawnSync('kubectl', [`--kubeconfig=${this.kubeconfig}`, ...args], { encoding: 'utf8', env })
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
