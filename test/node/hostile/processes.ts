/**
 * Runs the signers of a cluster as separate processes, bundled as in a release. Creates and removes
 * the cluster's files and the processes. The tests decide what is done to the signers.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { MusigError } from '../../../src/lib/base/errors.js'
import { Client } from '../../../src/lib/client/client.js'
import type { SignerConfig } from '../../../src/lib/node/signer/signer-config.js'
import { freePorts } from '../../free-ports.js'
import { until } from '../../until.js'
import { flagsOf } from '../bundle-signer.js'
import { type ClusterFiles, clusterFiles, TOKEN } from '../cluster-fixture.js'

const SIGNER = fileURLToPath(new URL('../../../dist/signer.js', import.meta.url))
const START_MS = 60_000

/** One signer process. */
export interface Running {
  child: ChildProcess
  output: () => string
  ended: Promise<{ code: number | null; signal: string | null }>
}

export class SignerProcesses {
  readonly files: ClusterFiles
  readonly client: Client
  /** The processes by signer index. A restarted process replaces the old one. */
  readonly signers: Running[]
  readonly #children = new Set<ChildProcess>()

  /** Starts `n` signers, linked to one another. */
  static async start(n: number, seed: string): Promise<SignerProcesses> {
    const started = new SignerProcesses(await clusterFiles(n, seed))
    await until('all are linked', () => started.linked(), START_MS)
    return started
  }

  private constructor(files: ClusterFiles) {
    this.files = files
    this.client = new Client({ addresses: files.addresses, token: TOKEN, verify: false })
    this.signers = files.configs.map((config) => this.run(config))
  }

  /** The configuration of a signer. */
  config(index: number): SignerConfig {
    const config = this.files.configs[index]
    if (!config) throw new Error(`no signer ${index}`)
    return config
  }

  address(index: number): string {
    return this.files.addresses[index] ?? ''
  }

  signer(index: number): Running {
    const running = this.signers[index]
    if (!running) throw new Error(`no signer ${index}`)
    return running
  }

  /**
   * Returns a configuration of the same signer in another folder, with only its key, an empty store
   * and its own port.
   */
  async copied(index: number): Promise<{ config: SignerConfig; address: string }> {
    const config = this.config(index)
    const [port] = await freePorts(1)
    const address = `http://127.0.0.1:${port}`
    const folder = join(this.files.folder, `copy-${port}`)
    mkdirSync(folder, { mode: 0o700 })
    copyFileSync(config.key, join(folder, 'key.json'))
    writeFileSync(
      join(folder, 'addresses.json'),
      JSON.stringify(this.files.addresses.map((url, each) => ({ index: each, url: each === index ? address : url }))),
    )
    return {
      address,
      config: {
        ...config,
        key: join(folder, 'key.json'),
        store: join(folder, 'store'),
        addresses: join(folder, 'addresses.json'),
      },
    }
  }

  run(config: SignerConfig): Running {
    const child = spawn(process.execPath, [SIGNER, ...flagsOf(config)], {
      stdio: ['ignore', 'pipe', 'pipe'],
    })
    this.#children.add(child)
    let output = ''
    for (const stream of [child.stdout, child.stderr]) {
      stream.setEncoding('utf8').on('data', (text: string) => {
        output += text
      })
    }
    const ended = new Promise<{ code: number | null; signal: string | null }>((resolve) => {
      child.on('close', (code, signal) => {
        this.#children.delete(child)
        resolve({ code, signal })
      })
    })
    return { child, output: () => output, ended }
  }

  /** Ends a process with SIGKILL. */
  async kill(running: Running): Promise<void> {
    running.child.kill('SIGKILL')
    await running.ended
  }

  /** Whether all signers are linked to all others. */
  async linked(): Promise<boolean> {
    try {
      const states = await Promise.all(this.files.addresses.map((_, from) => this.client.status({ from })))
      return states.every(({ connected }) => connected.length === states.length - 1)
    } catch (error) {
      if (error instanceof MusigError && error.code === 'UNREACHABLE') return false
      throw error
    }
  }

  /** The resident memory of a signer's process, bytes. */
  memory(index: number): number {
    const [, pages] = readFileSync(`/proc/${this.signer(index).child.pid}/statm`, 'utf8').split(' ')
    return Number(pages) * 4096
  }

  /**
   * Returns the value of a signer's metric, or 0 if it is absent. `labels` is in the exposition
   * format.
   */
  async metric(index: number, name: string, labels = ''): Promise<number> {
    const text = await (await fetch(new URL('/metrics', this.address(index)))).text()
    const line = text.split('\n').find((each) => each.startsWith(`${name}{`) && each.includes(labels))
    return Number(line?.split(' ').at(-1) ?? 0)
  }

  async end(): Promise<void> {
    this.client.close()
    for (const child of this.#children) child.kill('SIGKILL')
    await Promise.all([...this.#children].map((child) => new Promise((resolve) => child.on('close', resolve))))
    this.files.remove()
  }
}
