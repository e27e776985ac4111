/** Describes the code, the machine and the runs that a table's figures come from. */
import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { availableParallelism, cpus, totalmem, type } from 'node:os'
import { join } from 'node:path'
import { packageFolder } from '../../../src/lib/system/package-folder.js'
import type { LoadName, Method } from './loads.js'

/** The inputs of the build. A commit that changes only other files keeps the figures valid. */
const PRODUCT = ['src', 'bin', 'scripts/build', 'package.json', 'package-lock.json']

function outputOf(command: string, ...args: string[]): string | undefined {
  const { status, stdout } = spawnSync(command, args, { cwd: packageFolder, encoding: 'utf8' })
  return status === 0 ? stdout.trim() : undefined
}

export function etcdVersion(): string | undefined {
  return outputOf('etcd', '--version')?.match(/etcd Version: (\S+)/)?.[1]
}

/** Names the latest commit that changed the product. */
export function describeCode(): string {
  const isClone = existsSync(join(packageFolder, '.git'))
  const commit = isClone && outputOf('git', 'log', '-1', '--format=%H', '--', ...PRODUCT)
  if (!commit) return 'musig at an unknown commit'
  const changes = outputOf('git', 'status', '--porcelain', '--', ...PRODUCT)
  return `musig at commit ${commit.slice(0, 8)}${changes ? ' with uncommitted changes' : ''}`
}

/** Returns the sentences that stand below each table. */
export function describeSetups({ turns, application, customers, local, etcd }: Method): Record<LoadName, string> {
  const machine = `${type()} with ${availableParallelism()} cores (${cpus()[0]?.model.trim()}) and ${Math.round(totalmem() / 2 ** 30)} GiB of memory`
  const start = `Measured in ${turns} turns with ${describeCode()} and Node ${process.versions.node}, on ${machine}.`
  return {
    application: `${start} All runs share one cluster, which first warms up for ${application.preheatSeconds} s. In a run, ${application.callers} customers order for ${application.warmUpSeconds} s, and the figures cover the next ${application.seconds} s.`,
    customers: `${start} A run has ${customers.callers} customers, who warm up for ${customers.warmUpSeconds} s. The figures cover the next ${customers.seconds} s.`,
    local: `${start} A run takes the median of ${local.loneWrites} lone writes and of ${local.conflictRounds} rounds of conflicts, and reads the memory. Then ${local.callers} callers of \`musig bench\` warm up for ${local.warmUpSeconds} s, and the rate covers the next ${local.seconds} s.`,
    etcd: `${start} The version of etcd is ${etcdVersion()}. A run warms up for ${etcd.warmUpSeconds} s, and then measures ${etcd.callers.toLocaleString('en-US')} callers for ${etcd.seconds} s, or the lone caller for ${etcd.latencySeconds} s.`,
  }
}
