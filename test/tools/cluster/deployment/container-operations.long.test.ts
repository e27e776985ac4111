// time limit: 1200 s
/**
 * The operations of operating/deployment-targets.md on the generated files, with the printed
 * commands. Signers run as processes, and a client writes throughout.
 */
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Client } from '../../../../src/lib/client/client.js'
import { ClusterFolder } from '../../../../src/lib/tools/cluster/cluster-folder.js'
import { commandIn } from '../../../docs/party.js'
import { until } from '../../../until.js'
import { type Service, Services } from '../deployment-targets.js'
import { DeployedApplication } from './deployed-application.js'

const LIMIT_MS = 120_000

/** Starts and stops the signers as the kubelet or Docker would. */
class Containers {
  readonly services = new Services()
  readonly running = new Map<string, Service>()
  readonly starts: string[] = []

  constructor(private readonly app: DeployedApplication) {}

  async run(...commands: string[]): Promise<void> {
    const { app } = this
    for (const command of commands) {
      // `pods.sh apply` waits until the pods see the folder's files.
      app.mount()
      const calls = await app.run(command)
      for (const call of calls) {
        const pod = /^delete pod (\S+)/.exec(call)?.[1]
        if (pod) await this.kill(pod)
      }
      const wanted = app.mount()
      if (app.target === 'compose' && !calls.some((call) => call.includes(' up '))) continue
      for (const service of wanted) {
        if (this.running.has(service.name)) continue
        if (app.target === 'kubernetes' && !(await app.initialize(service.name))) continue
        this.services.start(service)
        this.running.set(service.name, service)
        this.starts.push(service.name)
      }
    }
  }

  /** Kills a signer. A dead one stays down until its container is deleted. */
  async kill(name: string, { isDead = false } = {}): Promise<void> {
    const service = this.running.get(name)
    if (!isDead) this.running.delete(name)
    if (service) await this.services.stop(service, 'SIGKILL')
  }

  async allReady(): Promise<void> {
    for (const { name, isReady } of this.app.mount())
      await until(() => `${name} is ready\n${this.services.log}`, isReady, LIMIT_MS, 1000)
  }
}

/** Increments the counter, and checks that each write is executed exactly once. */
class Writer {
  count = 1000
  #failure: unknown
  #isOver = false
  readonly #ended: Promise<void>

  constructor(private readonly client: Client) {
    this.#ended = this.#write().catch((error) => {
      this.#failure = error
    })
  }

  async #write(): Promise<void> {
    while (!this.#isOver) {
      const { receipt } = await this.client.submitJson('visit', { deps: ['visits'], timeoutMs: LIMIT_MS })
      assert.equal(receipt, { ok: true, result: ++this.count })
      await sleep(100)
    }
  }

  async continues(): Promise<void> {
    const wanted = this.count + 5
    await until('the client writes', () => this.count >= wanted || this.#failure !== undefined, LIMIT_MS)
    if (this.#failure) throw this.#failure
  }

  async end(): Promise<void> {
    this.#isOver = true
    await this.#ended
    this.client.close()
  }
}

/** Proposes and approves a step, and returns the function that submits it. */
async function approve(app: DeployedApplication, name: string, ...step: string[]): Promise<() => Promise<string>> {
  const file = app.at(`${name}.json`)
  await app.musig('manifest', 'propose', ...step, '--cluster=bank', `--out=${file}`)
  const keys = [0, 2, 3].map((container) => app.signerIn(container).name)
  for (const key of keys)
    await app.musig('manifest', 'approve', file, `--key=${key}`, '--cluster=bank', `--out=${file}.${key}`)
  const approvals = keys.map((key) => `${file}.${key}`)
  return () =>
    app.musig('manifest', 'change', file, ...approvals, '--cluster=bank', `--out=${app.at(`after-${name}.json`)}`)
}

/** Loses the store and the rollback-protection file of bank-2, and recovers it. */
async function recover(app: DeployedApplication, containers: Containers, writer: Writer): Promise<void> {
  await containers.kill('bank-2')
  await writer.continues()
  const mark = app.volume('bank-2', 'store/accept-lost-history')
  if (app.target === 'kubernetes') {
    await app.run('kubectl delete pvc store-bank-2 history-bank-2')
    await containers.run(app.pods('recover bank-2'))
  } else {
    rmSync(join(app.folder, 'data/bank-2'), { recursive: true })
    mkdirSync(join(app.folder, 'data/bank-2/store'), { recursive: true })
    writeFileSync(mark, '')
    await containers.run('docker compose up --detach bank-2')
  }
  await containers.allReady()
  const service = containers.running.get('bank-2')
  assert.match(service ? containers.services.logOf(service) : '', 'loss of records accepted:')
  assert.not.ok(existsSync(mark))
  if (app.target !== 'kubernetes') return
  app.bench.file('containers/bank-2/ready', '')
  await app.run(app.pods('history bank-2'))
  await awaitHealthy(app)
}

async function awaitHealthy(app: DeployedApplication): Promise<void> {
  let status = ''
  const isHealthy = async () => {
    status = (await app.bench.here(['cluster', 'status', '--cluster=bank'])).stdout
    return /^Healthy\n.*4 of 4 signers respond/.test(status)
  }
  await until(() => `the cluster is healthy\n${status}`, isHealthy, LIMIT_MS, 1000)
}

/** Replaces the signer of bank-1 with the manual's commands, which need no `cluster connect`. */
async function replaceInPod(app: DeployedApplication, containers: Containers): Promise<void> {
  const own = { 'bank-3': app.signerIn(1).name, '--out bank': `--out '${app.folder}'`, ' --keys keys': '' }
  const manual = (start: string, ...examples: (keyof typeof own)[]) => {
    const values = Object.fromEntries(examples.map((example) => [example, own[example]]))
    return `cd; export MUSIG_HOME='${app.bench.home}'; ${commandIn('operating/deployment-targets.md', start, values)}`
  }
  await app.run(manual('musig manifest propose --replace', 'bank-3', ' --keys keys'))
  await app.run(manual('musig manifest approve replace', 'bank-3', ' --keys keys'))
  await app.run(manual('musig deploy kubernetes --update --proposal', 'bank-3', ' --keys keys', '--out bank'))
  await containers.run(app.pods('apply bank-0 bank-2 bank-3'))
  await app.run(manual('musig manifest change replace', 'bank-3'))
  // The script ends only after the new pod is ready, so the pod must start meanwhile.
  const replacing = app.run(app.pods('replace bank-1'))
  await Promise.race([
    replacing,
    until('the new store', () => existsSync(app.volume('bank-1', 'store.next')), LIMIT_MS),
  ])
  await containers.run('true')
  await containers.allReady()
  app.bench.file('containers/bank-1/ready', '')
  await replacing
  await awaitHealthy(app)
}

async function replaceService(app: DeployedApplication, containers: Containers): Promise<void> {
  const { name, address } = app.signerIn(1)
  const replace = await approve(app, 'replace', `--evict=${name}`, `--admit=${await app.newKey('new', address)}`)
  const steps = await app.deploy('--update', `--proposal=${app.at('replace.json')}`)
  await containers.run(...steps.slice(0, 2))
  await replace()
  await containers.run(...steps.slice(2))
  await containers.allReady()
  await app.connect(app.at('after-replace.json'))
}

for (const target of ['kubernetes', 'compose'] as const)
  test(`${target}: an application starts, is upgraded, and survives a lost store and a replacement`, async () => {
    const app = new DeployedApplication(target)
    const containers = new Containers(app)
    const connect = () => new Client({ clusterFile: new ClusterFolder(app.bench.home, 'bank').file })
    let writer: Writer | undefined
    try {
      await containers.run(...(await app.create()).filter((command) => !command.startsWith('musig cluster connect')))
      await containers.allReady()
      await app.connect(app.at('manifest.json'))
      writer = new Writer(connect())
      await writer.continues()

      await containers.run(...(await app.deploy('--update', `--machine-file=${app.versions[1]}`)))
      const upgrade = await approve(app, 'upgrade', `--machine=${app.versions[1]}`)
      await upgrade()
      await writer.continues()

      await recover(app, containers, writer)

      // From here on, a quorum needs the recovered signer.
      await containers.kill('bank-1', { isDead: true })
      await writer.continues()
      await (target === 'kubernetes' ? replaceInPod : replaceService)(app, containers)

      // And from here on, it needs the new signer too.
      await containers.kill('bank-0', { isDead: true })
      await writer.continues()
      await writer.end()
      const reader = connect()
      assert.equal(await reader.query('visits', { timeoutMs: LIMIT_MS }).finally(() => reader.close()), {
        count: writer.count,
      })
      assert.equal(containers.starts.slice(4), ['bank-2', target === 'compose' ? 'bank-4' : 'bank-1'])
    } finally {
      await writer?.end()
      await containers.services.end()
      app.bench.remove()
    }
  })

test.run()
