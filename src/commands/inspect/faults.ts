/** `musig inspect faults`: lists faulty signers, and separates proven faults from suspicions. */

import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Flags } from '@oclif/core'
import { MusigError, reasonOf } from '../../lib/base/errors.js'
import { readTime, timeText } from '../../lib/base/time.js'
import { disruptionLines } from '../../lib/inspect/faults/describe-disruption.js'
import { provedIn } from '../../lib/inspect/faults/disruption.js'
import { FaultCollector } from '../../lib/inspect/faults/fault-collector.js'
import { uncheckedTexts } from '../../lib/inspect/faults/fault-summary.js'
import { faultsText } from '../../lib/inspect/faults/format-fault-report.js'
import type { FaultsData } from '../../lib/inspect/faults/merge-fault-reports.js'
import { manifestToJson } from '../../lib/protocol/model/manifest.js'
import { loadCrypto } from '../../lib/system/crypto/load-crypto.js'
import { makeFolders } from '../../lib/system/file-owner.js'
import { clusterFlag, MusigCommand } from '../../lib/tools/cli/base-command.js'
import { folderFlag } from '../../lib/tools/cli/path-flags.js'
import { printNote } from '../../lib/tools/cli/terminal-output.js'
import { writeOutput } from '../../lib/tools/cli/write-output-file.js'
import { clusterFlagSuffix } from '../../lib/tools/cluster/cluster-folder.js'
import { verifiedEpochs } from '../../lib/tools/cluster/load-and-verify-manifests.js'
import { type ClusterConnection, withCluster } from '../../lib/tools/cluster/open-cluster-client.js'
import { FaultReportCollector, type NodeFaultReport, RETRY_MS } from '../../lib/tools/cluster/status/fault-reports.js'

type FaultSource = FaultCollector<NodeFaultReport>

/** The interval at which `--watch` queries all nodes. */
const WATCH_MS = 1000

export default class InspectFaults extends MusigCommand {
  static override summary = 'List the signers that are provably faulty or suspected, with advice on what to do.'
  static override description =
    'Asks all signers and peers what they have observed. Evidence is a proof that anyone can verify, and this command verifies it against the manifest. A suspicion is only what a node reports, such as late votes or invalid signature shares. It proves nothing, because a Byzantine node can accuse any signer, and it expires. Exit code 1: a signer is provably faulty, and has not been evicted. See docs/operating/faults.md.'
  static override examples = [
    '<%= config.bin %> inspect faults',
    '<%= config.bin %> inspect faults --details',
    '<%= config.bin %> inspect faults --since 10m --json',
    '<%= config.bin %> inspect faults --export proofs',
    '<%= config.bin %> inspect faults --watch',
  ]
  static override flags = {
    since: Flags.custom<number>({ parse: async (typed) => readTime(typed, Date.now()) })({
      description:
        'Show the faults observed since this time, even if they have expired: a duration (90s, 10m, 2h, 1d) or a timestamp, in UTC unless it names a zone.',
      helpValue: 'TIME',
    }),
    details: Flags.boolean({ description: 'List every proof and every report, with advice.' }),
    watch: Flags.boolean({
      description: 'Query every second and print changes, until Ctrl-C. With --json, print one object per line.',
    }),
    export: folderFlag({ description: 'Write each proof as a JSON file into this folder.' }),
    ...clusterFlag,
  }

  async run(): Promise<FaultsData | undefined> {
    const { flags } = await this.parse(InspectFaults)
    const [since, now] = [flags.since ?? 0, Date.now()]
    if (since > now)
      this.warn(
        `--since ${timeText(since)} is in the future: it is ${timeText(now)} now, and a time without a zone is in UTC`,
      )
    const clusterLocation = { home: this.home(flags), cluster: flags.cluster }
    const crypto = loadCrypto()
    const live = ({ client, folder }: ClusterConnection) => {
      const { signers, peers } = folder.read()
      return new FaultCollector(
        crypto,
        verifiedEpochs(clusterLocation, crypto.bls),
        new FaultReportCollector(client, signers.length, peers.length, flags.watch ? undefined : RETRY_MS),
      )
    }
    if (flags.watch) {
      await this.interruptible((signal) =>
        withCluster(clusterLocation, async (connection) => this.watch(live(connection), flags, signal)),
      )
      return undefined
    }
    const data = await withCluster(clusterLocation, async (connection) => this.report(live(connection), flags))
    this.draw((options) => faultsText(data, options, { ...flags, at: clusterFlagSuffix(flags.cluster) }))
    return data
  }

  private async report(
    faults: FaultSource,
    { since, export: folder }: { since?: number | undefined; export?: string | undefined },
  ): Promise<FaultsData> {
    const data = await this.fetchFaults(faults, since)
    if (folder !== undefined) await exportTo(folder, data, faults)
    return data
  }

  private async fetchFaults(faults: FaultSource, since: number | undefined): Promise<FaultsData> {
    const data = await faults.collect(since)
    if (provedIn(data).length > 0) this.markCheckFailed()
    return data
  }

  /** Prints all faults whenever they change. */
  private async watch(
    faults: FaultSource,
    flags: { cluster: string; details: boolean; since?: number | undefined; export?: string | undefined },
    signal: AbortSignal,
  ): Promise<void> {
    let shown = ''
    let exported = ''
    this.note('Watching; press Ctrl-C to stop.')
    while (!signal.aborted) {
      const data = await this.fetchFaults(faults, flags.since)
      const proofs = JSON.stringify(data.evidence.map(({ file }) => file))
      if (flags.export !== undefined && proofs !== exported) await exportTo(flags.export, data, faults)
      exported = proofs
      const state = JSON.stringify([
        data.evidence.map(({ kind, signers, batchIds }) => [kind, signers, batchIds]),
        data.suspicion.map(({ signer, reason, count, isDismissed }) => [signer, reason, count, isDismissed]),
        data.silent,
        uncheckedTexts(data),
        disruptionLines(data, ''),
        data.evidence.length === 0 && data.contention?.contested === 0,
      ])
      if (state !== shown) {
        if (this.jsonEnabled()) this.logJsonLine(data)
        else {
          this.draw((options) => faultsText(data, options, { ...flags, at: clusterFlagSuffix(flags.cluster) }))
          this.log()
        }
      }
      shown = state
      await sleep(WATCH_MS, undefined, { signal }).catch(() => undefined)
    }
  }
}

/**
 * Writes each proof to a file in `folder`, and the manifest of its epoch if it needs that. Throws
 * `BAD_INPUT` if the folder is not writable.
 */
async function exportTo(folder: string, { evidence }: FaultsData, faults: FaultSource): Promise<void> {
  try {
    makeFolders(folder)
  } catch (error) {
    throw new MusigError('BAD_INPUT', `cannot create the folder ${folder}: ${reasonOf(error)}`, { cause: error })
  }
  const write = (file: string, json: unknown) => writeOutput(join(folder, file), `${JSON.stringify(json, null, 2)}\n`)
  await Promise.all(evidence.map(async ({ file }) => write(file, await faults.exportable(file))))
  printNote(`Proofs written to ${folder}: ${evidence.length}`)
  for (const { file } of evidence) {
    const manifest = faults.manifestNeededBy(file)
    if (!manifest) continue
    const name = `manifest-${manifest.epoch}.json`
    write(name, manifestToJson(manifest))
    printNote(`${file} can be verified only with the manifest of its epoch: --manifest ${join(folder, name)}`)
  }
}
