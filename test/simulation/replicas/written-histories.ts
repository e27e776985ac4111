/** Collects the histories and heads of a run's honest nodes, and verifies them after the run. */
import assert from 'node:assert/strict'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { getOrAdd } from '../../../src/lib/base/collections.js'
import { isClosed, isPruned } from '../../../src/lib/node/replica/history/closed-epochs.js'
import { epochFileName } from '../../../src/lib/node/replica/history/epoch-file.js'
import type { Manifest } from '../../../src/lib/protocol/model/manifest.js'
import { makeTemporaryFolder } from '../../../src/lib/system/temporary-folder.js'
import { auditHistory } from '../../../src/lib/tools/audit/history-audit.js'
import type { HistoryOptions, HistoryVerdict } from '../../../src/lib/tools/audit/history-verdict.js'
import { Dice } from '../dice.js'
import type { Outcome } from '../sweep-runner.js'
import { InlineVersion } from './application.js'
import type { Cluster } from './cluster.js'
import { FAKE, type Host } from './host.js'
import { applyOverrides } from './variation.js'
import { File } from './virtual-files.js'

const POLL_MS = 250
const WRITE_LIMIT_MS = 60_000

/** The content of a history's folder, by file name. */
export type Files = Map<string, Uint8Array>

/** A signer with a sink takes no snapshot as a shortcut, so most runs do without one. */
export function drawsHistories(seed: number): boolean {
  return new Dice(`histories/${seed}`).chance(1 / 4)
}

export function filesOf(host: Host): Files {
  const files: Files = new Map()
  for (const [name, item] of host.historyFolder?.entries ?? []) {
    assert.ok(item instanceof File)
    if (name.endsWith('.marker')) continue
    item.read(
      getOrAdd(files, name, () => new Uint8Array(item.size)),
      0,
    )
  }
  return files
}

/** Runs the verifier on the real disk and in real time, so call it after the simulation. */
export async function verifyFiles(
  genesis: Manifest,
  folders: readonly Files[],
  options: HistoryOptions = {},
): Promise<HistoryVerdict> {
  const root = makeTemporaryFolder('musig-test-history-')
  try {
    const paths = folders.map((files, index) => {
      const path = join(root, `${index}`)
      mkdirSync(path)
      for (const [name, bytes] of files) writeFileSync(join(path, name), bytes)
      return path
    })
    return await auditHistory(genesis, paths, { ...options, crypto: FAKE, openVersion: InlineVersion.open })
  } finally {
    rmSync(root, { recursive: true })
  }
}

export class WrittenHistories {
  readonly heads = new Map<number, string>()
  readonly fullHeads = new Map<number, string>()
  folders: Files[] = []

  constructor(readonly cluster: Cluster) {
    const watch = async (): Promise<void> => {
      for (; ; await cluster.sleep(POLL_MS)) this.#compareHeads()
    }
    cluster.spawn(watch())
  }

  get #hosts(): Host[] {
    return this.cluster.hosts.filter(({ identity }) => !identity.isByzantine)
  }

  #compareHeads(): void {
    for (const { replica, name } of this.#hosts) {
      if (replica?.state !== 'running') continue
      const compare = (known: Map<number, string>, head: string | null): void => {
        if (head)
          assert.equal(
            head,
            getOrAdd(known, Number.parseInt(head, 10), () => head),
            `the head of ${name}`,
          )
      }
      compare(this.heads, replica.heads.latest)
      compare(this.fullHeads, replica.heads.latestFull)
    }
  }

  /** Waits until each running node has a file or the mark of a gap for every closed epoch. */
  async collect(): Promise<void> {
    const lagging = (): Host[] => this.#hosts.filter((host) => !host.isFrozen && !hasCaughtUp(host))
    await this.cluster.within(WRITE_LIMIT_MS, () => lagging().length === 0)
    for (const { name, replica } of lagging())
      assert.fail(`${name} does not write its history: ${JSON.stringify(replica?.sinks.status)}`)
    this.#compareHeads()
    this.folders = this.#hosts.map(filesOf)
  }

  /** Verifies the longest history that has a head, and then its second half from other nodes' bases. */
  async verify(outcome: Outcome): Promise<Outcome> {
    const { folders, heads } = this
    const { genesis, variation } = this.cluster
    let head: string | undefined
    for (let epoch = 0; folders.some((files) => files.has(epochFileName(epoch))); epoch++)
      head = heads.get(epoch) ?? head
    if (head === undefined) return outcome
    const restore = applyOverrides(variation)
    try {
      const starts = [...this.fullHeads].filter(([epoch]) => epoch <= Number.parseInt(head, 10))
      const runs = [
        { order: folders },
        { order: folders.toReversed() },
        { order: folders.toReversed(), from: starts[starts.length >> 1]?.[1] },
      ]
      for (const { order, from } of runs) {
        const verdict = await verifyFiles(genesis, order, { head, from })
        if (!verdict.valid)
          return { ...outcome, verdict: 'unsafe', violations: [`the history is refused: ${JSON.stringify(verdict)}`] }
      }
    } finally {
      restore()
    }
    const hasGap = folders.some((files) => [...files.keys()].some((name) => name.endsWith('.gap')))
    return {
      ...outcome,
      totals: { ...outcome.totals, 'verified epochs': Number.parseInt(head, 10) + 1 },
      traits: { ...outcome.traits, 'a verified history': true, 'a gap in a node’s history': hasGap },
    }
  }
}

function hasCaughtUp({ replica, historyFolder }: Host): boolean {
  const names = [...(historyFolder?.entries.keys() ?? [])]
  const gaps = names.filter((name) => name.endsWith('.gap')).map((name) => name.split(/[-.]/, 2).map(Number))
  let epoch = 0
  // A history that begins late has nothing for the epochs before its first file.
  const first = Math.min(
    ...names.filter((name) => /epoch\.gz$|gap$/.test(name)).map((name) => Number.parseInt(name, 10)),
  )
  while (replica && epoch < first && epoch <= replica.journal.manifest.epoch && isPruned(replica.journal, epoch))
    epoch++
  for (; replica?.state === 'running' && isClosed(replica, epoch); epoch++)
    if (!names.includes(epochFileName(epoch)) && !gaps.some(([first = 0, last = 0]) => first <= epoch && epoch <= last))
      return false
  return true
}
