/**
 * Test fixture: four signers with the tolerance 1/3, a sandboxed application with initial values,
 * and their folder from `musig deploy`. It runs the printed commands in a shell whose `kubectl`
 * works on one folder for each pod.
 */
import { execFile } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import * as assert from 'uvu/assert'
import { parseAllDocuments } from 'yaml'
import { Bench, BIN, type Outcome } from '../../../commands/musig.js'
import { freePorts } from '../../../free-ports.js'
import { composeServices, kubernetesServices, type Service } from '../deployment-targets.js'

const VERSION_1 = `import 'musig:sandbox'
export function apply({ deps: [key] }, state) {
  state.set(key, state.get(key) + 1)
  return { ok: true, result: state.get(key) }
}`
/** This version does not fit in a ConfigMap. */
const VERSION_2 = `import 'musig:sandbox'
export function apply({ deps: [key] }, state) {
  state.set(key, { count: state.get(key).count + 1 })
  return { ok: true, result: state.get(key).count }
}
export const dataVersion = 2
export const migrate = (key, count) => [[key, { count }]]
// ${'x'.repeat(2 ** 20)}`

/**
 * Runs `exec` in the pod's folder; a file `cut` there breaks the connection after 100 bytes. Other
 * calls are logged, `delete pvc` empties the pod's two volumes, and all go to the test's own API server
 * if it has one.
 */
const KUBECTL = `#!/bin/sh
case $1 in --namespace=*) echo "$1" > "$ROOT/namespace"; shift ;; esac
if [ "$1 $2 $4 $5 $6" = 'exec -i -c tools --' ]; then
  own=$ROOT/$3
  script=$(printf %s "$9" | sed "s#/var/lib/musig#$own&#g; s#/etc/musig#$own&#g")
  if [ -e "$own/cut" ]; then head -c 100 | "$7" "$8" "$script"; else "$7" "$8" "$script"; fi
  exit
fi
if [ "$1 $2" = 'delete pvc' ]; then find "$ROOT/\${3#store-}/var/lib/musig" "$ROOT/\${3#store-}/var/lib/musig-history" -mindepth 1 -delete; fi
[ "$1" = get ] || echo "$*" >> "$ROOT/calls"
if [ -n "$TEST_KUBECONFIG" ]; then PATH=\${PATH#*:}; exec kubectl "--kubeconfig=$TEST_KUBECONFIG" "$@"; fi
if [ "$1" = get ] && [ -e "$ROOT/$3/ready" ]; then printf True; fi
`
const MAX_CONTAINERS = 6

export class DeployedApplication {
  readonly bench = new Bench()
  readonly folder = this.at('out folder')
  readonly versions = [this.bench.file('1.mjs', VERSION_1), this.bench.file('2.mjs', VERSION_2)] as const
  readonly addresses = this.at('addresses.json')
  /** The kubeconfig of the test's API server. */
  kubeconfig = ''
  /** The ports in the operator's address file, on which nothing listens. */
  #announced: number[] = []
  #links: number[] = []
  #apis: number[] = []

  constructor(readonly target: 'compose' | 'kubernetes') {}

  at(...path: string[]): string {
    return join(this.bench.folder, ...path)
  }

  /** A path on the volume with a pod's store. */
  volume(pod: string, ...path: string[]): string {
    return this.at('containers', pod, 'var/lib/musig', ...path)
  }

  read(file: string): string {
    return readFileSync(join(this.folder, file), 'utf8')
  }

  edit(file: string, from: string, to: string): void {
    assert.ok(this.read(file).includes(from), from)
    writeFileSync(join(this.folder, file), this.read(file).replaceAll(from, to))
  }

  get objects() {
    return parseAllDocuments(this.read('signers.yaml')).map((document) => document.toJS())
  }

  get statefulSet() {
    return this.objects.find(({ kind }) => kind === 'StatefulSet').spec
  }

  async musig(...args: string[]): Promise<string> {
    const { code, stdout, stderr } = await this.bench.here(args)
    assert.is(code, 0, `${args.join(' ')}: ${stdout}${stderr}`)
    return stdout
  }

  /** Creates and deploys the cluster, and returns the printed commands. */
  async create(...flags: string[]): Promise<string[]> {
    this.#links = await freePorts(3 * MAX_CONTAINERS)
    this.#announced = this.#links.splice(2 * MAX_CONTAINERS)
    this.#apis = this.#links.splice(MAX_CONTAINERS)
    for (const folder of ['bin', 'containers']) mkdirSync(this.at(folder))
    this.bench.file('bin/kubectl', KUBECTL, 0o700)
    this.bench.file('bin/docker', '#!/bin/sh\necho "$*" >> "$ROOT/calls"\n', 0o700)
    this.bench.file('bin/musig', `#!/bin/sh\nexec '${process.execPath}' '${BIN}' "$@"\n`, 0o700)
    const signers = []
    for (let i = 0; i < 4; i++) signers.push(await this.newKey(`key-${i}`, i))
    const application = [
      `--machine=${this.versions[0]}`,
      `--initial-values=${this.bench.file('values.yaml', 'visits: 1000')}`,
    ]
    const settings = ['--tolerance=1/3', '--delta=0', '--distance=20', `--out=${this.bench.folder}`]
    await this.musig('manifest', 'create', 'bank', ...signers, ...application, ...settings)
    return this.deploy(`--machine-file=${this.versions[0]}`, ...flags)
  }

  /** Generates a key, and returns it as FILE=ADDRESS, with the address of this number. */
  async newKey(name: string, address: number): Promise<string> {
    await this.musig('keys', 'gen', `--name=${name}`, '--insecure')
    return `${join(this.bench.home, 'keys', `${name}.pub.json`)}=wss://127.0.0.1:${this.#announced[address]}`
  }

  /** The name and the number of the address of the genesis signer in a container. */
  signerIn(container: number): { name: string; address: number } {
    const { name } = JSON.parse(this.read('config/manifest.json')).signers[container]
    return { name, address: Number(name.slice('key-'.length)) }
  }

  /** Adds a new key to the address file. */
  async listKey(name: string, address: number): Promise<void> {
    const [file = '', url] = (await this.newKey(name, address)).split('=')
    const [list, { publicKey }] = [this.addresses, file].map((path) => JSON.parse(readFileSync(path, 'utf8')))
    writeFileSync(this.addresses, JSON.stringify([...list, { index: list.length, url, publicKey }]))
  }

  deployArgs(out = this.folder): string[] {
    return [
      'deploy',
      this.target,
      `--manifest=${this.at('manifest.json')}`,
      `--addresses=${this.addresses}`,
      `--out=${out}`,
    ]
  }

  /** Runs `musig deploy`, and returns the commands that it prints. */
  async deploy(...flags: string[]): Promise<string[]> {
    const printed = await this.musig(...this.deployArgs(), ...flags)
    return printed.match(/(?<=^ {2})[a-z].*/gm) ?? []
  }

  /** Mounts the folder's present files, and returns the signers, with addresses on this machine. */
  mount(): Service[] {
    const root = this.at('containers')
    const services =
      this.target === 'compose'
        ? composeServices(this.folder, root, this.#apis)
        : kubernetesServices(this.folder, root, this.#apis, false)
    const links = this.read('config/addresses.json').replace(
      /bank-(\d)[\w.]*:7000/g,
      (_, i) => `127.0.0.1:${this.#links[i]}`,
    )
    const flag = `--addresses=${this.bench.file('local-addresses.json', links)}`
    return services.map((one) => ({
      ...one,
      args: one.args.map((arg) => (arg.startsWith('--addresses=') ? flag : arg)),
    }))
  }

  /** Registers the cluster as `bank`. */
  async connect(manifest: string): Promise<void> {
    const apis = this.read('api.json').replace(
      /bank-(\d)\.bank:7443|127\.0\.0\.1:(\d+)/g,
      (_, pod, port) => `127.0.0.1:${this.#apis[pod ?? port - 7443]}`,
    )
    const files = [
      `--addresses=${this.bench.file('local-api.json', apis)}`,
      `--token-file=${join(this.folder, 'secrets/token')}`,
    ]
    await this.musig('cluster', 'connect', 'bank', `--manifest=${manifest}`, ...files)
  }

  /** Runs a shell command. `calls` has what it asked Kubernetes or Docker to change. */
  async shell(command: string): Promise<Outcome & { calls: string[] }> {
    const [ROOT, PATH] = [this.at('containers'), `${this.at('bin')}:${process.env['PATH']}`]
    const env = { ROOT, PATH, HOME: this.bench.folder, TEST_KUBECONFIG: this.kubeconfig }
    const outcome = await new Promise<Outcome>((resolve) =>
      execFile('sh', ['-ec', command], { env }, (error, stdout, stderr) =>
        resolve({ code: error ? Number(error.code ?? -1) : 0, stdout, stderr }),
      ),
    )
    const log = join(ROOT, 'calls')
    const calls = existsSync(log) ? readFileSync(log, 'utf8').trim().split('\n') : []
    rmSync(log, { force: true })
    return { ...outcome, calls }
  }

  /** Runs a shell command that must succeed, and returns its `calls`. */
  async run(command: string): Promise<string[]> {
    const { code, stderr, calls } = await this.shell(command)
    assert.is(code, 0, `${command}: ${stderr}`)
    return calls
  }

  /** The command that runs `pods.sh`. */
  pods(words: string): string {
    return `sh '${this.folder}/pods.sh' ${words}`
  }

  /** Runs a pod's container `await-store`. Returns false if that would wait. */
  async initialize(pod: string): Promise<boolean> {
    const script: string = this.statefulSet.template.spec.initContainers.at(-1).command.at(-1)
    const moved = script.replace(/\/(var\/lib|etc)\/musig/g, `${this.at('containers', pod)}$&`)
    const { code, stderr } = await this.shell(`sleep() { exit 75; }\n${moved}`)
    assert.ok(code === 0 || code === 75, stderr)
    return code === 0
  }

  /** Gives a pod empty volumes. */
  clearVolumes(pod: string): void {
    rmSync(this.at('containers', pod, 'var'), { recursive: true })
    this.mount()
  }
}
