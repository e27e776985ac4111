/**
 * Runs the output of `musig deploy` as its deployment target would, without the target itself.
 * Mounts, commands, variables and probes are taken unchanged from the output, except that folders
 * are moved into the test's folder and each API gets a free port.
 */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import {
  chmodSync,
  chownSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { request } from 'node:https'
import { userInfo } from 'node:os'
import { basename, dirname, join, resolve } from 'node:path'
import { parse, parseAllDocuments } from 'yaml'
import { BIN } from '../../commands/musig.js'

/** The API address in the generated files. */
const API = 'https://0.0.0.0:7443'

/** A probe that gets no response in this time has failed. */
const PROBE_MS = 10_000

/** How a signer is started. */
export interface Service {
  name: string
  args: readonly string[]
  env: Record<string, string>
  /** The user that the service runs as, if the test is allowed to choose one. */
  user?: number
  /** Whether the deployment target would consider the service ready. */
  isReady: () => Promise<boolean>
}

/** Moves a path in the generated text, such as `--store=/var/lib/musig`, below another root. */
const below = (root: string, text: string) => text.replace(/^(--[\w-]+=(?:history:)?)?\//, `$1${root}/`)

/** Whether a signer passes the Kubernetes probe at this URL. */
function answers(url: string): Promise<boolean> {
  return new Promise((done) => {
    const options = { rejectUnauthorized: false, agent: false, signal: AbortSignal.timeout(PROBE_MS) }
    const asked = request(url, options, (response) => {
      const { statusCode = 0 } = response.resume()
      done(statusCode >= 200 && statusCode < 400)
    })
    asked.on('error', () => done(false)).end()
  })
}

interface ComposeFile {
  services: Record<
    string,
    {
      command: string[]
      environment: Record<string, string>
      volumes: string[]
      healthcheck: { test: [string, string, ...string[]] }
    }
  >
}

/** The services of a Compose file. `ports`: where their APIs listen here. */
export function composeServices(folder: string, root: string, ports: readonly number[]): Service[] {
  const { services } = parse(readFileSync(join(folder, 'compose.yaml'), 'utf8')) as ComposeFile
  return Object.entries(services).map(([name, { command, environment, volumes, healthcheck }]) => {
    const i = Number(name.split('-').at(-1))
    const own = join(root, name)
    for (const volume of volumes) {
      const [source = '', target = ''] = volume.split(':')
      mkdirSync(dirname(join(own, target)), { recursive: true })
      rmSync(join(own, target), { force: true })
      symlinkSync(resolve(folder, source), join(own, target))
      // A signer would continue as the owner of its store, who cannot follow these links into root's folder.
      if (process.getuid?.() === 0 && target.startsWith('/var/'))
        spawnSync('chown', ['-R', '0:0', resolve(folder, source)])
    }
    const [kind, program, ...words] = healthcheck.test
    if (kind !== 'CMD' || program !== 'node') throw new Error(`the check runs ${program}`)
    const check = words.map((word) => word.replace('127.0.0.1:7443', `127.0.0.1:${ports[i]}`))
    return {
      name,
      args: command.map((word) => below(own, word.replace(API, `https://127.0.0.1:${ports[i]}`))),
      env: moved(environment, own),
      isReady: () =>
        new Promise((done) =>
          spawn(process.execPath, check, { stdio: 'ignore' }).on('close', (code) => done(code === 0)),
        ),
    }
  })
}

interface Pod {
  containers: [
    {
      args: string[]
      env: { name: string; value?: string; valueFrom?: { fieldRef: { fieldPath: string } } }[]
      ports: { name: string; containerPort: number }[]
      readinessProbe: { httpGet: { scheme: string; port: string; path: string } }
      volumeMounts: { name: string; mountPath: string; subPathExpr?: string }[]
    },
  ]
  securityContext: { runAsUser: number }
  volumes: {
    name: string
    projected?: { sources: { configMap: { name: string } }[] }
    secret?: { secretName: string; defaultMode: number }
  }[]
}

interface StatefulSet {
  kind: string
  metadata: { name: string }
  spec: { replicas: number; template: { spec: Pod }; volumeClaimTemplates: { metadata: { name: string } }[] }
}

interface Kustomization {
  configMapGenerator: { name: string; files: string[] }[]
  secretGenerator: { name: string; files: string[] }[]
}

/** The pods of the StatefulSet in a folder for Kubernetes. `isRoot`: they run as their own user. */
export function kubernetesServices(folder: string, root: string, ports: readonly number[], isRoot: boolean): Service[] {
  const objects = parseAllDocuments(readFileSync(join(folder, 'signers.yaml'), 'utf8')).map((one) => one.toJS())
  const { metadata, spec } = objects.find(({ kind }) => kind === 'StatefulSet') as StatefulSet
  const kustomization = parse(readFileSync(join(folder, 'kustomization.yaml'), 'utf8')) as Kustomization
  const generated = new Map(
    [...kustomization.configMapGenerator, ...kustomization.secretGenerator].map(({ name, files }) => [name, files]),
  )
  const { containers, securityContext, volumes } = spec.template.spec
  const [{ args, env, volumeMounts, ...container }] = containers
  const { scheme, port, path } = container.readinessProbe.httpGet
  const probed = container.ports.find(({ name }) => name === port)?.containerPort
  if (scheme !== 'HTTPS' || !API.endsWith(`:${probed}`)) throw new Error(`${scheme} ${probed} is probed`)
  const claims = new Set(spec.volumeClaimTemplates.map((claim) => claim.metadata.name))
  return Array.from({ length: spec.replicas }, (_, i) => {
    const pod = `${metadata.name}-${i}`
    const own = join(root, pod)
    // Sets the group of a file to the pod's group, as the kubelet does.
    const put = (file: string, target: string, mode: number) => {
      mkdirSync(dirname(target), { recursive: true })
      rmSync(target, { force: true })
      copyFileSync(join(folder, file), target)
      if (isRoot) chownSync(target, 0, securityContext.runAsUser)
      chmodSync(target, isRoot ? mode : 0o400)
    }
    for (const { name, mountPath, subPathExpr } of volumeMounts) {
      const target = join(own, mountPath)
      const volume = volumes.find((one) => one.name === name)
      const mode = volume?.secret?.defaultMode ?? 0o644
      const names = volume?.projected?.sources.map((source) => source.configMap.name) ?? [
        volume?.secret?.secretName ?? '',
      ]
      const files = names.flatMap((each) => generated.get(each) ?? [])
      const subPath = subPathExpr?.replace('$(POD_NAME)', pod)
      if (claims.has(name)) {
        mkdirSync(target, { recursive: true })
        if (isRoot) chownSync(target, 0, securityContext.runAsUser)
        chmodSync(target, isRoot ? 0o2775 : 0o700)
      } else if (!names.every((each) => generated.has(each))) throw new Error(`nothing is mounted at ${mountPath}`)
      else
        for (const file of files)
          if (subPath === undefined) put(file, join(target, basename(file)), mode)
          else if (basename(file) === subPath) put(file, target, mode)
    }
    const values = env.map(({ name, value, valueFrom }) => [name, value ?? (valueFrom ? pod : '')])
    return {
      name: pod,
      args: args.map((word) =>
        below(own, word.replace(API, `https://127.0.0.1:${ports[i]}`).replace('=:7443', `=127.0.0.1:${ports[i]}`)),
      ),
      env: moved(Object.fromEntries(values), own),
      ...(isRoot && { user: securityContext.runAsUser }),
      isReady: () => answers(`https://127.0.0.1:${ports[i]}${path}`),
    }
  })
}

function moved(env: Record<string, string>, root: string): Record<string, string> {
  return Object.fromEntries(Object.entries(env).map(([name, value]) => [name, below(root, value)]))
}

/**
 * Runs the install script of a systemd folder, and returns the services as systemd would start
 * them. `told` holds the calls of `systemctl`.
 */
export function installedServices(folder: string, root: string): { services: Service[]; told: string[] } {
  const moved = (text: string) => text.replace(/(?<![\w./])\/(?=etc\/|var\/)/g, `${root}/`)
  for (const part of ['etc/systemd/system', 'bin']) mkdirSync(join(root, part), { recursive: true })
  const calls = join(root, 'told')
  writeFileSync(join(root, 'bin', 'systemctl'), `#!/bin/sh\necho "$*" >> '${calls}'\n`, { mode: 0o755 })
  writeFileSync(join(root, 'bin', 'musig'), '', { mode: 0o755 })
  const { username, gid } = userInfo()
  const script = moved(readFileSync(join(folder, 'install.sh'), 'utf8'))
    .replaceAll('-o musig -g musig', `-o ${username} -g ${gid}`)
    .replace('id musig', `id ${username}`)
  writeFileSync(join(folder, 'moved.sh'), script)
  const env = { ...process.env, PATH: `${join(root, 'bin')}:${process.env['PATH']}` }
  const { status, stderr } = spawnSync('sh', [join(folder, 'moved.sh')], { env, encoding: 'utf8' })
  if (status !== 0) throw new Error(`install.sh: ${stderr}`)
  const kind = existsSync(join(folder, 'musig-peer@.service')) ? 'musig-peer' : 'musig-signer'
  const unit = readFileSync(join(root, `etc/systemd/system/${kind}@.service`), 'utf8')
  const told = readFileSync(calls, 'utf8').trim().split('\n')
  const names = told.flatMap((line) => new RegExp(`^enable ${kind}@(.+)$`).exec(line)?.[1] ?? [])
  const services = [...new Set(names)].map((name) => {
    const setting = (key: string) => new RegExp(`^${key}=(.*)$`, 'm').exec(unit.replaceAll('%i', name))?.[1] ?? ''
    for (const state of setting('StateDirectory').split(' '))
      mkdirSync(join(root, 'var/lib', state), { recursive: true })
    const environment = readFileSync(moved(setting('EnvironmentFile').replace(/^-/, '')), 'utf8').trim()
    const lookUp = (variable: string) => new RegExp(`^${variable}=(.*)$`, 'm').exec(environment)?.[1] ?? ''
    const command = setting('ExecStart').replace(/\$\{?(\w+)\}?/g, (_, variable: string) => lookUp(variable))
    const [, program, ...args] = moved(command).split(' ')
    if (program !== 'musig') throw new Error(`the unit starts ${program}`)
    return { name, args, env: {}, isReady: () => answers(`${args[args.indexOf('--api') + 1]}/healthz`) }
  })
  return { services, told }
}

/** The running signer services. */
export class Services {
  readonly #running = new Map<string, { child: ChildProcess; ended: Promise<number | null>; log: string }>()

  /** `on` returns the command that runs a program on another host. */
  start(
    { name, args, env, user }: Service,
    on = (program: string, words: string[]): [string, string[]] => [program, words],
  ): void {
    const [program, words] = on(process.execPath, [BIN, ...args])
    const child = spawn(program, words, {
      // A container inherits nothing else from the test's environment.
      env: { PATH: process.env['PATH'], ...env },
      stdio: ['ignore', 'pipe', 'pipe'],
      ...(user !== undefined && { uid: user, gid: user }),
    })
    const one = { child, ended: new Promise<number | null>((resolve) => child.on('close', resolve)), log: '' }
    for (const stream of [child.stdout, child.stderr])
      stream.setEncoding('utf8').on('data', (text: string) => {
        one.log += text
      })
    this.#running.set(name, one)
  }

  /**
   * Stops a service, by default with the signal that deployment targets use, and returns its exit
   * code.
   */
  async stop({ name }: Service, signal: 'SIGTERM' | 'SIGKILL' = 'SIGTERM'): Promise<number | null> {
    const one = this.#running.get(name)
    this.#running.delete(name)
    one?.child.kill(signal)
    return one ? one.ended : null
  }

  /** The output of a service since it was started. */
  logOf({ name }: Service): string {
    return this.#running.get(name)?.log ?? ''
  }

  /** The recent output of all services. */
  get log(): string {
    return [...this.#running].map(([name, { log }]) => `${name}: ${log.slice(-2000)}`).join('\n')
  }

  async end(): Promise<void> {
    for (const { child } of this.#running.values()) child.kill('SIGKILL')
    await Promise.all([...this.#running.values()].map(({ ended }) => ended))
    this.#running.clear()
  }
}
