/** Describes the code, the machine and the method, which the figures in a part of the page share. */
import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { availableParallelism, cpus, totalmem, type } from 'node:os'
import { join } from 'node:path'
import { packageFolder } from '../../../src/lib/system/package-folder.js'
import type { Method } from './loads.js'

/** The inputs of the build. A commit that changes only other files keeps the results valid. */
const PRODUCT = ['src', 'bin', 'scripts/build', 'package.json', 'package-lock.json']

const MACHINE = `- **Machine.** ${type()} on ${availableParallelism()} cores (${cpus()[0]?.model.trim()}), with ${Math.round(totalmem() / 2 ** 30)} GiB of memory.`

function outputOf(command: string, args: readonly string[], cwd?: string): string | undefined {
  const { status, stdout } = spawnSync(command, args, { cwd, encoding: 'utf8' })
  return status === 0 ? stdout.trim() : undefined
}

export function etcdVersion(): string | undefined {
  return outputOf('etcd', ['--version'])?.match(/etcd Version: (\S+)/)?.[1]
}

/** Names the latest commit that changed one of the paths, or any file if none is given. */
function describeCommit(folder: string, paths: readonly string[] = []): string {
  const commit =
    existsSync(join(folder, '.git')) && outputOf('git', ['log', '-1', '--format=%H', '--', ...paths], folder)
  if (!commit) return 'an unknown commit'
  const changes = outputOf('git', ['status', '--porcelain', '--', ...PRODUCT], folder)
  return `commit ${commit.slice(0, 8)}${changes ? ' with uncommitted changes' : ''}`
}

function describeRelease(folder: string): string {
  const { version } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'))
  return ` The earlier release is ${version}, at ${describeCommit(folder)}.`
}

/** Returns a list in Markdown. */
export function describeApplicationSetup({ turns, application }: Method): string {
  const { callers, coldSeconds, warmUpSeconds, seconds } = application
  return [
    `- **Code.** musig at ${describeCommit(packageFolder, PRODUCT)}, and Node ${process.versions.node}.`,
    MACHINE,
    `- **Runs.** The rows take ${turns} turns, each with new nodes and ${callers} callers. *Cold* is the first ${coldSeconds} s of load. A new client then warms up for ${warmUpSeconds} s, and the other columns cover the next ${seconds} s.`,
  ].join('\n')
}

export function describeServiceSetup(turns: number, { callers, warmUpSeconds, seconds }: Method['service']): string {
  return [
    `- **Code.** musig at ${describeCommit(packageFolder, PRODUCT)}, and Node ${process.versions.node}.`,
    MACHINE,
    `- **Runs.** The rows take ${turns} turns, each with new nodes and ${callers} callers, who warm up for ${warmUpSeconds} s. The figures cover the next ${seconds} s.`,
  ].join('\n')
}

/** Returns a list in Markdown. `earlier` is the folder of the earlier release. */
export function describeSetup(method: Method, etcd: string, earlier: string | undefined): string {
  return [
    `- **Code.** musig at ${describeCommit(packageFolder, PRODUCT)}, Node ${process.versions.node} and etcd ${etcd}.${earlier ? describeRelease(earlier) : ''}`,
    MACHINE,
    `- **Turns.** The systems take ${method.turns} turns, in alternating order.`,
    `- **Runs.** Each run has new nodes and a new client, and warms up for ${method.warmUpSeconds} s. It then measures for ${method.sustainedSeconds} s if the load is sustained, ${method.seconds} s for another throughput, and ${method.latencySeconds} s for a latency.`,
  ].join('\n')
}
