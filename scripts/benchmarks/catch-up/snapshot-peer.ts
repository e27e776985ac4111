/** Starts an additional peer from a snapshot, and reports its catch-up time and final state. */
import { spawn } from 'node:child_process'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { ClusterFolder } from '../../../src/lib/cluster/cluster-folder.js'
import type { PeerStatusResponse } from '../../../src/lib/contract/status.js'

const BIN = fileURLToPath(new URL('../../../bin/run.js', import.meta.url))

export interface SnapshotFigures {
  /** The time from the peer's start until it had caught up with the signers. */
  levelMs: number
  /** The times until the peer had fetched the snapshot, and until enough signers confirmed it. */
  fetchedMs: number
  confirmedMs: number
  status: PeerStatusResponse
}

/**
 * Starts the peer, waits until it has caught up, reads its status, and stops it. Rejects if the
 * peer exits early.
 */
export async function measureSnapshotPeer(folder: ClusterFolder, port: number): Promise<SnapshotFigures> {
  const record = folder.read()
  const url = `http://127.0.0.1:${port}`
  const files = ['--manifest', folder.resolve(record.manifest), '--addresses', folder.resolve(record.addresses)]
  const own = ['--store', join(folder.resolve('.'), 'snapshot-peer'), '--api', url, '--from-snapshot']
  const child = spawn(process.execPath, [BIN, 'peer', 'start', ...files, ...own], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const ended = new Promise<never>((_, reject) =>
    child.once('close', (code) => reject(new Error(`the peer exited with code ${code}`))),
  )
  ended.catch(() => {})
  try {
    const times = await Promise.race([
      ended,
      timesOf(child.stdout, [
        'peer started',
        'verifying the snapshot',
        'starting from a snapshot that',
        'caught up with the signers',
      ]),
    ])
    const [started = 0, fetched = 0, confirmed = 0, level = 0] = times
    const status = (await (await fetch(new URL('/api/status', url))).json()) as PeerStatusResponse
    return { levelMs: level - started, fetchedMs: fetched - started, confirmedMs: confirmed - started, status }
  } finally {
    child.kill('SIGTERM')
    await ended.catch(() => {})
  }
}

/** Waits until the log has shown these messages in order, and returns their Unix times in ms. */
function timesOf(log: NodeJS.ReadableStream, messages: readonly string[]): Promise<number[]> {
  const times: number[] = []
  let rest = ''
  return new Promise((resolve) => {
    log.setEncoding('utf8').on('data', (text: string) => {
      const lines = (rest + text).split('\n')
      rest = lines.pop() ?? ''
      for (const line of lines) {
        const { msg, time } = JSON.parse(line) as { msg: string; time: string }
        if (times.length === messages.length || !msg.startsWith(messages[times.length] ?? '')) continue
        times.push(Date.parse(time))
        if (times.length === messages.length) resolve(times)
      }
    })
  })
}
