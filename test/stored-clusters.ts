/**
 * Small clusters that earlier releases have stored, with what those releases reported about them.
 * Their keys and tokens were made for these tests, and protect nothing.
 */
import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'

export interface StoredCluster {
  signers: { index: number; executed: number; orderDigest: string; machineDigest: string }[]
  peers: { index: number }[]
  /** A query, and (below) its answer. */
  path: string
  value: unknown
}

/** Creates the cluster's folder `name` in `parent`. */
export function unpackStoredCluster(format: number, name: string, parent: string): StoredCluster {
  const stem = fileURLToPath(new URL(`fixtures/stored-clusters/format-${format}-${name}`, import.meta.url))
  mkdirSync(parent, { recursive: true, mode: 0o700 })
  execFileSync('tar', ['xzf', `${stem}.tgz`, '--no-same-owner', '-C', parent])
  return JSON.parse(readFileSync(`${stem}.json`, 'utf8'))
}
