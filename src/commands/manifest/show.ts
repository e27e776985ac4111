/** `musig manifest show`: describes a manifest or a reconfiguration proposal. */

import { Args } from '@oclif/core'
import { manifestLines, signerRows, spellingWarning } from '../../lib/inspect/manifest/format-manifest.js'
import {
  approvalText,
  type DescribedReconfiguration,
  reconfigurationLines,
} from '../../lib/inspect/manifest/format-reconfiguration.js'
import { type Approvals, genesisSubject, readApprovals } from '../../lib/node/keys/manifest-approvals.js'
import { isMachineFile, sandboxOf } from '../../lib/protocol/machines/state-machine-versions.js'
import { loadManifest, type Manifest, manifestToJson } from '../../lib/protocol/model/manifest.js'
import { loadCrypto } from '../../lib/system/crypto/load-crypto.js'
import { MusigCommand } from '../../lib/tools/cli/base-command.js'
import { fileArg, pathOf } from '../../lib/tools/cli/path-flags.js'
import { printClusterSummary } from '../../lib/tools/cli/print-cluster-summary.js'
import { nameOf, readJsonInput } from '../../lib/tools/cli/read-input.js'
import { withClusterFiles } from '../../lib/tools/cluster/deployment/cluster-archive.js'
import { readClusterInputs, readGenesisManifest, summarize } from '../../lib/tools/cluster/deployment/cluster-inputs.js'
import { findGenesisState, initialValueLines } from '../../lib/tools/cluster/deployment/genesis-review.js'
import { readVersion1Proposal } from '../../lib/tools/cluster/formats/version-1-proposal.js'
import {
  approvalSubjectOf,
  isProposal,
  missingApprovals,
  nextManifestOf,
  readProposal,
} from '../../lib/tools/cluster/reconfiguration/proposal-file.js'

export default class ManifestShow extends MusigCommand {
  static override summary = 'Describe a cluster’s archive, a manifest or a reconfiguration proposal.'
  static override description =
    'Use this command to review a file before you approve it or start a signer with it. Two manifests with the same cluster id have the same content. All keys and proofs of possession are verified. If approvals are given, the output lists who has approved and who has not. See docs/operating/deployment.md.'
  static override examples = [
    '<%= config.bin %> manifest show bank.cluster.tar',
    '<%= config.bin %> manifest show manifest.json',
    '<%= config.bin %> manifest show manifest.json manifest.*.json',
    '<%= config.bin %> manifest show evict-bob.json approvals',
  ]
  static override strict = false
  static override args = {
    file: fileArg({
      description: 'The archive, the manifest or the reconfiguration proposal, - for stdin.',
      required: true,
    }),
    approvals: Args.string({ ignoreStdin: true, description: 'The approval files, or folders that contain them.' }),
  }

  async run(): Promise<object> {
    const { args, argv } = await this.parse(ManifestShow)
    if (args.file.endsWith('.tar')) return this.showArchive(args.file)
    const json = await readJsonInput(args.file)
    const paths = argv.slice(1).map((typed) => pathOf(String(typed)))
    return isProposal(json) ? this.showChange(json, paths) : this.showManifest(json, paths, nameOf(args.file))
  }

  private showArchive(archive: string): Promise<object> {
    return withClusterFiles(archive, async (files) => {
      const manifest = await readGenesisManifest(files.manifest, loadCrypto().bls)
      const genesis = await findGenesisState(manifest, files, true)
      const summary = await summarize(await readClusterInputs(manifest, files), genesis)
      printClusterSummary(summary, { log: (line) => this.log(line), table: (head, rows) => this.table(head, rows) })
      const { clusterId, quorum, machine } = manifest
      const { fingerprint, initialValues } = summary
      return {
        clusterId,
        quorum,
        manifest: manifestToJson(manifest),
        sandbox: sandboxOf(machine) ?? null,
        fingerprint,
        initialValues,
      }
    })
  }

  private async showManifest(json: unknown, paths: readonly string[], file: string): Promise<object> {
    const { bls } = loadCrypto()
    const manifest = loadManifest(json, bls, file)
    for (const line of manifestLines(manifest)) this.log(line)
    if (manifest.epoch === 0) for (const line of initialValueLines(manifest, undefined)) this.log(line)
    // A signer's index is its number only in the genesis manifest.
    const shown = <T>(cells: T[]) => cells.slice(manifest.epoch === 0 ? 0 : 1)
    this.table(shown(['signer', 'name', 'region', 'public key']), signerRows(manifest).map(shown))
    const warning = spellingWarning(manifest)
    if (warning !== undefined) this.warn(warning)
    const { clusterId, quorum } = manifest
    const document = {
      clusterId,
      quorum,
      manifest: manifestToJson(manifest),
      sandbox: sandboxOf(manifest.machine) ?? null,
    }
    if (paths.length === 0) return document
    const approvals = await readApprovals(paths, genesisSubject(manifest), bls)
    const { approved, others } = splitByApproval(approvals, manifest)
    this.log(approvalText(approved, others.length, others))
    if (others.length === 0)
      this.log(
        `Next, each operator: musig deploy systemd --manifest manifest.json --addresses addresses.json --approvals DIR --out bank${isMachineFile(manifest.machine) ? ' --machine-file FILE' : ''}`,
      )
    return { ...document, approved, missing: others.length }
  }

  private async showChange(json: unknown, paths: readonly string[]): Promise<object> {
    const crypto = loadCrypto()
    const stored = readVersion1Proposal(json, crypto.bls)
    if (stored) {
      const document = this.describeChange(stored)
      this.log('This is a version 1 proposal, for which no approval counts. To make the change, propose it again.')
      return { ...document, approved: [], missing: stored.manifest.quorum }
    }
    const proposal = readProposal(json, crypto)
    const document = this.describeChange({ ...proposal, steps: [proposal.step], next: nextManifestOf(proposal) })
    const approvals = await readApprovals(paths, approvalSubjectOf(proposal), crypto.bls)
    const { approved } = splitByApproval(approvals, proposal.manifest)
    const { missing, of } = missingApprovals(proposal.manifest, approvals)
    this.log(approvalText(approved, missing, of))
    return { ...document, approved, missing }
  }

  private describeChange(change: DescribedReconfiguration): object {
    for (const line of reconfigurationLines(change)) this.log(line)
    const { next, why } = change
    const { clusterId, quorum } = next
    return { clusterId, quorum, manifest: manifestToJson(next), sandbox: sandboxOf(next.machine) ?? null, why }
  }
}

/** Returns the names of the signers that have approved, and of the others. */
function splitByApproval(approvals: Approvals, { signers }: Manifest): { approved: string[]; others: string[] } {
  const names = (approve: boolean) =>
    signers.filter((_, index) => approvals.has(index) === approve).map(({ name }) => name)
  return { approved: names(true), others: names(false) }
}
