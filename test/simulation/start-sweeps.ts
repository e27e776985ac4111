/** Runs `sweep.ts` for each name before the flags, each in its own process. A bundle is faster. */
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { execaNode } from 'execa'
import { bundle } from '../../scripts/build/bundle.mjs'
import { root } from '../../scripts/build/ready.mjs'

const flags = process.argv.slice(2)
const names = flags.splice(
  0,
  [...flags, '-'].findIndex((word) => word.startsWith('-')),
)
const file = join(root, `node_modules/.cache/sweep-${process.pid}.mjs`)
await bundle('test/simulation/sweep.ts', file)
const commands = names.length > 0 ? names.map((name) => [name, ...flags]) : [flags]
// A large young generation makes garbage collection cheaper.
const nodeOptions = ['--min-semi-space-size=64', '--max-semi-space-size=64']
const results = await Promise.all(
  commands.map((words) =>
    execaNode(file, words, { cwd: root, stdio: 'inherit', nodeOptions, ipc: false, reject: false }),
  ),
)
await rm(file)
process.exitCode = Math.max(...results.map(({ exitCode = 1 }) => exitCode))
