/**
 * Measures the hardware baselines of this machine: the cost of the basic operations that every
 * signer performs. Benchmark results from different machines are comparable only together with
 * these baselines.
 */
import { createHash, randomBytes } from 'node:crypto'
import { closeSync, fdatasyncSync, openSync, rmSync, writeSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { WebSocket, WebSocketServer } from 'ws'
import { loadCrypto } from '../../system/crypto/load-crypto.js'

/** The median duration of each basic operation on one core, in milliseconds. */
export interface HardwareBaselines {
  cores: number
  bls: string
  blsSignMs: number
  blsVerifyMs: number
  ed25519VerifyMs: number
  /** The time to hash 64 KiB with SHA-256. */
  sha256Ms: number
  /**
   * The round-trip time of a small message over a local WebSocket, with both ends in one process.
   */
  roundTripMs: number
  /** The time to append 4 KiB to a file and sync it to disk. */
  durableWriteMs: number
}

const ROUNDS = 40

/**
 * Measures the baselines, which takes about a second with native BLS. Disk writes are measured in
 * `folder`, which should hold the cluster's stores.
 */
export async function measureBaselines(folder: string): Promise<HardwareBaselines> {
  const { bls, ed25519 } = loadCrypto()
  const [secretKey, seed] = [Uint8Array.from([1, ...randomBytes(31)]), Uint8Array.from(randomBytes(32))]
  const publicKey = bls.publicKey(secretKey)
  const owner = ed25519.publicKey(seed)
  const message = (i: number) => createHash('sha256').update(String(i)).digest()
  const block = randomBytes(64 * 1024)
  return {
    cores: availableParallelism(),
    bls: bls.name,
    blsSignMs: medianOf((i) => bls.sign(secretKey, message(i))),
    blsVerifyMs: medianOf(
      (i) => ({ message: message(i), signature: bls.sign(secretKey, message(i)) }),
      ({ message, signature }) => bls.verify([{ message, publicKeys: [publicKey] }], signature),
    ),
    ed25519VerifyMs: medianOf(
      (i) => ({ message: message(i), signature: ed25519.sign(seed, message(i)) }),
      ({ message, signature }) => ed25519.verify(owner, message, signature),
    ),
    sha256Ms: medianOf(() => createHash('sha256').update(block).digest()),
    roundTripMs: await roundTrip(),
    durableWriteMs: durableWrite(folder),
  }
}

/**
 * Returns the median duration of `make`. If `work` is given, only `work` is timed, and `make`
 * prepares its argument.
 */
function medianOf<T>(make: (i: number) => T, work?: (made: T) => unknown): number {
  const times = Array.from({ length: ROUNDS }, (_, i) => {
    const made = work && make(i)
    const startedAt = performance.now()
    if (work) work(made as T)
    else make(i)
    return performance.now() - startedAt
  })
  return median(times)
}

function median(times: readonly number[]): number {
  return [...times].sort((a, b) => a - b)[Math.floor(times.length / 2)] ?? 0
}

function durableWrite(folder: string): number {
  const file = join(folder, `.floor-${process.pid}`)
  const descriptor = openSync(file, 'w', 0o600)
  const block = randomBytes(4096)
  try {
    return medianOf(() => {
      writeSync(descriptor, block)
      fdatasyncSync(descriptor)
    })
  } finally {
    closeSync(descriptor)
    rmSync(file)
  }
}

async function roundTrip(): Promise<number> {
  const server = createServer()
  const sockets = new WebSocketServer({ server, perMessageDeflate: false })
  sockets.on('connection', (socket) => socket.on('message', (data) => socket.send(data)))
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const socket = new WebSocket(`ws://127.0.0.1:${(server.address() as AddressInfo).port}`)
  try {
    await new Promise((resolve, reject) => socket.once('open', resolve).once('error', reject))
    const times: number[] = []
    for (let i = 0; i < 5 * ROUNDS; i++) {
      const startedAt = performance.now()
      const back = new Promise((resolve) => socket.once('message', resolve))
      socket.send('floor')
      await back
      times.push(performance.now() - startedAt)
    }
    return median(times)
  } finally {
    socket.terminate()
    sockets.close()
    server.close()
  }
}
