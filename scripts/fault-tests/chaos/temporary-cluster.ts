/**
 * A cluster in a temporary state folder, controlled by the built command line. Leaves nothing
 * running, even if the script fails or is interrupted.
 */
import { spawn } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { BenchResult } from '../../../src/lib/tools/bench/benchmark.js'
import { ClusterFolder } from '../../../src/lib/tools/cluster/cluster-folder.js'
import {
  changeLink,
  healCluster,
  type LinkChange,
  partitionCluster,
} from '../../../src/lib/tools/cluster/local/inject-network-faults.js'
import { pauseNodes, resumeNodes } from '../../../src/lib/tools/cluster/local/kill-pause-restart.js'
import { processesOf } from '../../../src/lib/tools/cluster/process-control.js'

const BIN = fileURLToPath(new URL('../../../bin/run.js', import.meta.url))

export class TemporaryCluster {
  readonly home = mkdtempSync(join(tmpdir(), 'musig-chaos-'))
  readonly cluster = 'default'
  #commands: Promise<unknown> = Promise.resolve()
  #keptDown: number | undefined

  get folder(): ClusterFolder {
    return new ClusterFolder(this.home, this.cluster)
  }

  /** Starts missing processes and waits until they are ready. */
  up(args: readonly string[] = []): Promise<void> {
    return this.#musig(['cluster', 'up', ...args])
  }

  /** Kills a signer, which `startKilled` then leaves down. */
  keepDown(signer: number): Promise<void> {
    this.#keptDown = signer
    return this.kill(signer)
  }

  /** Like `up`, except for the signer that is kept down. */
  async startKilled(): Promise<void> {
    if (this.#keptDown === undefined) return this.up()
    const pids = await this.pids()
    const killed = this.folder.read().signers.filter(({ index }) => index !== this.#keptDown && !pids.has(index))
    if (killed.length > 0) await this.#musig(['cluster', 'restart', ...killed.map(({ index }) => String(index))])
  }

  /** Stops all processes, and keeps the cluster's files for the next `up`. */
  down(): Promise<void> {
    return this.#musig(['cluster', 'down'])
  }

  /** Runs `cluster status`. Rejects unless the cluster is ready and its nodes agree. */
  async status(args: readonly string[] = []): Promise<void> {
    await this.#runSequentially(() => musig(this.home, ['cluster', 'status', ...args]))
  }

  /** Measures the cluster with `musig bench`. */
  async bench(args: readonly string[]): Promise<BenchResult> {
    return JSON.parse(await this.#runSequentially(() => musig(this.home, ['bench', ...args, '--json'])))
  }

  /** Kills a signer's process. */
  kill(signer: number): Promise<void> {
    return this.#musig(['cluster', 'kill', String(signer)])
  }

  /** Starts a signer's process again and waits until it is ready. */
  restart(signer: number): Promise<void> {
    return this.#musig(['cluster', 'restart', String(signer)])
  }

  /** Kills signers and removes their stores. */
  async lose(signers: readonly number[]): Promise<void> {
    for (const signer of signers) await this.kill(signer)
    const { signers: records } = this.folder.read()
    for (const signer of signers) rmSync(this.folder.resolve(records[signer]?.store ?? ''), { recursive: true })
  }

  /**
   * Restarts signers whose stores are lost, and accepts the loss. If the others are too few to end
   * the epoch, it accepts the risk of a fork too.
   */
  async accept(signers: readonly number[]): Promise<void> {
    const { crashBound } = this.folder.manifest(this.folder.read())
    const flags = ['--accept-lost-history', ...(signers.length > crashBound ? ['--accept-fork-risk'] : [])]
    for (const signer of signers) await this.#musig(['cluster', 'restart', String(signer), ...flags])
  }

  /** Evicts a signer. */
  evict(signer: number): Promise<void> {
    return this.#musig(['cluster', 'evict', String(signer)])
  }

  /** Admits a new signer, and waits until it is ready. */
  admit(): Promise<void> {
    return this.#musig(['cluster', 'admit'])
  }

  /** Replaces a signer with a new one, and waits until the new one is ready. */
  replace(signer: number): Promise<void> {
    return this.#musig(['cluster', 'replace', String(signer)])
  }

  /** Pauses or resumes a signer's process. */
  pause(signer: number, isPaused: boolean): Promise<unknown> {
    return this.#runSequentially(() => (isPaused ? pauseNodes : resumeNodes)(this.home, this.cluster, [signer]))
  }

  /** The process id of each running signer. */
  async pids(): Promise<Map<number, number>> {
    return new Map((await processesOf(this.folder)).map(({ name, pid }) => [Number(name), pid]))
  }

  /** Separates the signers into groups, as for `cluster partition`. */
  partition(groups: string): Promise<unknown> {
    return this.#runSequentially(() => partitionCluster(this.home, this.cluster, groups))
  }

  link(change: LinkChange): Promise<unknown> {
    return this.#runSequentially(() => changeLink(this.home, this.cluster, change))
  }

  /** Removes all partitions and link faults. */
  heal(): Promise<unknown> {
    return this.#runSequentially(() => healCluster(this.home, this.cluster))
  }

  /** Stops all processes, and deletes the cluster's files and logs unless `keep` is set. */
  async end(keep: boolean): Promise<void> {
    await this.#commands.catch(() => {})
    if (this.folder.exists()) await this.#musig(['cluster', 'down'])
    if (!keep) rmSync(this.home, { recursive: true, force: true })
  }

  upgrade(file: string): Promise<void> {
    return this.#musig(['machine', 'upgrade', file, '--allow-unsandboxed'])
  }

  async #musig(args: readonly string[]): Promise<void> {
    await this.#runSequentially(() => musig(this.home, [...args, '--json']))
  }

  /** Runs one command at a time, because each needs the result of the one before. */
  #runSequentially<T>(command: () => Promise<T>): Promise<T> {
    const run = this.#commands.catch(() => {}).then(command)
    this.#commands = run
    return run
  }
}

/** Runs a command, and returns its standard output. */
async function musig(home: string, args: readonly string[]): Promise<string> {
  // The command gets its own process group, so that Ctrl-C reaches only this script, which then
  // stops the cluster.
  const child = spawn(process.execPath, [BIN, ...args], {
    env: { ...process.env, MUSIG_HOME: home },
    stdio: ['ignore', 'pipe', 'pipe'],
    detached: true,
  })
  let [output, stdout] = ['', '']
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', (text: string) => (output += text))
  child.stdout.on('data', (text: string) => (stdout += text))
  const code = await new Promise<number | null>((resolve, reject) => child.once('error', reject).once('close', resolve))
  if (code !== 0) throw new Error(`musig ${args.join(' ')} exited with code ${code}: ${output.trim()}`)
  return stdout
}
