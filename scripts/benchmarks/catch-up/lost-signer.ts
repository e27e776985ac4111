/**
 * Measures the recovery of a signer that lost its disk after all other signers have pruned: the
 * time until it has their state, and until a transaction submitted to it is committed.
 */
import { existsSync, readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import { Client } from '../../../src/lib/client/client.js'
import type { TemporaryCluster } from '../../fault-tests/chaos/temporary-cluster.js'
import { put } from './history.js'

export interface LostFigures {
  /** Time from the command that accepts the loss until the signer has caught up. */
  levelMs: number
  /** Time until the signer signs again, and until a transaction submitted to it is committed. */
  signsMs: number
  committedMs: number
  /** Peak memory in MiB of the recovering signer and of another signer; null if unknown. */
  peakMiB: number | null
  otherPeakMiB: number | null
}

const POLL_MS = 200

/** Deletes one signer's store and times its recovery. All signers have executed `batches`. */
export async function measureLostSigner(cluster: TemporaryCluster, batches: number, log: (line: string) => void) {
  const { folder } = cluster
  const record = folder.read()
  const lost = record.signers.length - 1
  const client = new Client({
    clusterFile: folder.file,
    token: readFileSync(folder.resolve(record.tokenFile), 'utf8').trim(),
  })
  const status = (from: number) => client.status({ from }).catch(() => undefined)
  const others = record.signers.map(({ index }) => index).filter((index) => index !== lost)
  try {
    const pruned = async () =>
      Math.min(...(await Promise.all(others.map(async (from) => (await status(from))?.pruned ?? 0))))
    while ((await pruned()) < batches) await sleep(POLL_MS)
    log('all other signers have pruned their history')
    await cluster.lose([lost])
    const begun = performance.now()
    const since = () => Math.round(performance.now() - begun)
    await cluster.accept([lost])
    let levelMs: number | undefined
    for (let health = ''; health !== 'ready'; await sleep(POLL_MS)) {
      const own = await status(lost)
      health = own?.health ?? ''
      if ((own?.executed ?? 0) >= batches) levelMs ??= since()
    }
    const signsMs = since()
    const manifest = await client.manifest()
    const random = new SeededRandom('lost signer')
    await client.submit(put(manifest, random.bytes(32), 'after-the-loss', random), { to: lost, timeoutMs: 60_000 })
    const committedMs = since()
    const pids = await cluster.pids()
    const figures: LostFigures = {
      ...{ levelMs: levelMs ?? signsMs, signsMs, committedMs },
      peakMiB: peakOf(pids.get(lost)),
      otherPeakMiB: peakOf(pids.get(0)),
    }
    return figures
  } finally {
    client.close()
  }
}

/** Returns the peak memory of a process in MiB, or null on systems other than Linux. */
function peakOf(pid: number | undefined): number | null {
  const file = `/proc/${pid}/status`
  const kibibytes = existsSync(file) ? /^VmHWM:\s+(\d+) kB$/m.exec(readFileSync(file, 'utf8'))?.[1] : undefined
  return kibibytes === undefined ? null : Math.round(Number(kibibytes) / 1024)
}
