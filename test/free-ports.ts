/**
 * Hands out ports that no other test file uses while this one runs. A port that the system chose
 * and the test released could go to another process before the test's server binds it.
 */
import { createServer } from 'node:net'
import { isFree } from '../src/lib/tools/cluster/local/find-free-ports.js'

/** The blocks lie above the ports that Linux chooses, and above those of local clusters. */
const BLOCKS = { first: 61_000, count: 90, size: 50 }

const unused: number[] = []

/** Claims a block until this process ends, by listening on its first port. */
function claim(base: number): Promise<boolean> {
  return new Promise((resolve) => {
    createServer()
      .once('error', () => resolve(false))
      .listen(base, '127.0.0.1', () => resolve(true))
      .unref()
  })
}

async function claimBlock(): Promise<number[]> {
  const { first, count, size } = BLOCKS
  for (let i = 0; i < count; i++) {
    const base = first + ((process.pid + i) % count) * size
    if (await claim(base)) return Array.from({ length: size - 1 }, (_, offset) => base + 1 + offset)
  }
  throw new Error(`all ${count} blocks of ports from port ${first} on are in use`)
}

export async function freePorts(count: number): Promise<number[]> {
  const ports: number[] = []
  while (ports.length < count) {
    const port = unused.shift()
    if (port === undefined) unused.push(...(await claimBlock()))
    else if (await isFree(port)) ports.push(port)
  }
  return ports
}
