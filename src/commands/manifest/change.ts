/** `musig manifest change`: submits a reconfiguration that a quorum of signers has approved. */

import { Args } from '@oclif/core'
import { MusigError } from '../../lib/base/errors.js'
import { nextStepsText } from '../../lib/inspect/manifest/format-reconfiguration.js'
import { readApprovals } from '../../lib/node/keys/manifest-approvals.js'
import { displayName } from '../../lib/protocol/machines/state-machine-versions.js'
import { entryId } from '../../lib/protocol/members/entries.js'
import { manifestToJson } from '../../lib/protocol/model/manifest.js'
import type { ReconfigurationStep } from '../../lib/protocol/model/reconfiguration.js'
import { isMachineStep } from '../../lib/protocol/model/state-machine-steps.js'
import { loadCrypto } from '../../lib/system/crypto/load-crypto.js'
import { writeDocument } from '../../lib/system/private-files.js'
import { MusigCommand } from '../../lib/tools/cli/base-command.js'
import { forceFlag } from '../../lib/tools/cli/flag-to-skip-quorum-check.js'
import { operatorTargetFlags } from '../../lib/tools/cli/flags-for-submitting-reconfiguration.js'
import { keysFlag, passphraseFlag } from '../../lib/tools/cli/keyring-flag.js'
import { fileArg, fileFlag, pathOf } from '../../lib/tools/cli/path-flags.js'
import { nameOf, readJsonInput } from '../../lib/tools/cli/read-input.js'
import { allowUnsandboxedFlag } from '../../lib/tools/cli/state-machine-flag.js'
import { executionTimeoutFlag, skipRehearsalFlag } from '../../lib/tools/cli/upgrade-and-repair-flags.js'
import { ClusterFolder, clusterFlagSuffix } from '../../lib/tools/cluster/cluster-folder.js'
import { followRemoteCluster } from '../../lib/tools/cluster/follow-remote-cluster.js'
import { ownKeysOf } from '../../lib/tools/cluster/members/access-command.js'
import { registeredTokenFile, tokenIdIn } from '../../lib/tools/cluster/members/change-own-list.js'
import { carryEntries, describeDeparture } from '../../lib/tools/cluster/members/departure.js'
import type { OwnKeys } from '../../lib/tools/cluster/members/own-list.js'
import { adoptSuccessors } from '../../lib/tools/cluster/members/successor-key.js'
import type { ClusterLocation } from '../../lib/tools/cluster/open-cluster-client.js'
import { awaitMachineStep, haltedAgain } from '../../lib/tools/cluster/reconfiguration/await-machine-step.js'
import { findUpgradeFile } from '../../lib/tools/cluster/reconfiguration/find-upgrade-file.js'
import {
  approvalSubjectOf,
  missingApprovals,
  readProposal,
} from '../../lib/tools/cluster/reconfiguration/proposal-file.js'
import { applyProposal, withOperatorAccess } from '../../lib/tools/cluster/reconfiguration/reconfiguration-client.js'
import { requireSandbox } from '../../lib/tools/cluster/require-sandbox.js'

export default class ManifestChange extends MusigCommand {
  static override summary = 'Submit a reconfiguration that a quorum of signers has approved.'
  static override description =
    'The reconfiguration is ordered like any transaction, and the current epoch ends when it is executed. No acknowledged transaction is lost, and running signers move to the new epoch automatically. Anyone who may submit transactions can run this command. If you replace your own key, run it yourself to keep your tokens. Before an upgrade, it checks that the signers have the new file and that the migration would succeed. See docs/operating/reconfiguration.md.'
  static override examples = [
    '<%= config.bin %> manifest change evict-bob.json evict-bob.*.json --cluster bank',
    '<%= config.bin %> manifest change admit-eve.json approvals --api http://127.0.0.1:7443 --token-file token',
  ]
  static override strict = false
  static override args = {
    file: fileArg({ description: 'The reconfiguration proposal.', required: true }),
    approvals: Args.string({
      ignoreStdin: true,
      description: 'The approval files, or folders that contain them.',
      required: true,
    }),
  }
  static override flags = {
    ...operatorTargetFlags,
    ...forceFlag,
    ...executionTimeoutFlag,
    machine: fileFlag({
      description:
        'The file of an upgrade, in case it must be rehearsed again (default: the one that you proposed and rehearsed, or a sandboxed one beside the proposal).',
    }),
    ...keysFlag,
    ...passphraseFlag,
    ...skipRehearsalFlag,
    ...allowUnsandboxedFlag,
    out: fileFlag({ description: 'The output file for the new manifest (default: manifest-EPOCH.json).' }),
  }

  async run(): Promise<object> {
    const { args, argv, flags } = await this.parse(ManifestChange)
    const { cluster, api, 'token-file': tokenFile } = flags
    const crypto = loadCrypto()
    const proposal = readProposal(await readJsonInput(args.file), crypto, nameOf(args.file))
    const paths = argv.slice(1).map((typed) => pathOf(String(typed)))
    const approvals = await readApprovals(paths, approvalSubjectOf(proposal), crypto.bls)
    const target = { home: this.home(flags), cluster, api, tokenFile }
    const step = isMachineStep(proposal.step) ? proposal.step : undefined
    if (step && flags.machine !== undefined)
      await requireSandbox(flags.machine, { allowUnsandboxed: flags['allow-unsandboxed'] })
    const file =
      step &&
      (await findUpgradeFile(step.machine, { given: flags.machine, home: target.home, proposalFile: args.file }))
    const keys = ownKeysOf(target.home, flags)
    if (api === undefined && missingApprovals(proposal.manifest, approvals).missing === 0)
      await this.#settleEntries(target, proposal.step, keys)
    const progress = (line: string) => (this.jsonEnabled() ? undefined : this.note(line))
    const { manifest, txId } = await this.interruptible((signal) =>
      applyProposal(target, { proposal, approvals, crypto }, signal, {
        force: flags.force,
        upgrade: { file, skipRehearsal: flags['skip-rehearsal'], timeoutMs: flags.timeout, progress },
        warn: (line) => this.warn(line),
      }),
    )
    const { clusterId, epoch, n, quorum } = manifest
    this.log(`Epoch ${epoch} has begun: ${n} ${n === 1 ? 'signer' : 'signers'}, ${quorum} are a quorum`)
    const out = flags.out ?? `manifest-${epoch}.json`
    try {
      await writeDocument(out, manifestToJson(manifest))
      this.log(`Written: ${out}, for users who connect remotely or verify certificates`)
    } catch (error) {
      // The reconfiguration has been applied anyway, so this is only a warning.
      this.warn(`the new manifest was not written: ${error instanceof Error ? error.message : error}`)
    }
    const next = nextStepsText(proposal.manifest, proposal.step)
    if (next !== undefined) this.log(next)
    if (proposal.step.type === 'replace')
      for (const path of await adoptSuccessors(keys.ring, manifest))
        this.log(`The keyring has the new key. The replaced one is now ${path}.`)
    if (step) {
      const fatal = await this.interruptible((signal) =>
        withOperatorAccess(target, signal, (access) =>
          awaitMachineStep(access, manifest, { timeoutMs: flags.timeout, signal, progress }),
        ),
      )
      if (fatal.length > 0) throw haltedAgain(fatal, 'musig manifest propose --machine FILE --repair')
      this.log(`The signers now run ${displayName(manifest.machine)}`)
    }
    return { clusterId, epoch, n, quorum, txId }
  }

  /** Names the tokens and peers that end, and passes on those that a replacement of the operator's own key keeps. */
  async #settleEntries(location: ClusterLocation, step: ReconfigurationStep, keys: OwnKeys): Promise<void> {
    await followRemoteCluster(location)
    const { ending, lines } = await describeDeparture(location, step, keys)
    const registered =
      ending.length > 0 && tokenIdIn(registeredTokenFile(new ClusterFolder(location.home, location.cluster)))
    const own = ending.find((entry) => entryId(entry) === registered)
    if (own)
      throw new MusigError(
        'BAD_INPUT',
        `your token “${own.name}” ends with this change, so you could not see the result; give the approvals to an operator who stays${step.type === 'replace' ? `, or if you replace your own key, first run: musig access rotate ${own.name}${clusterFlagSuffix(location.cluster)}` : ''}`,
      )
    for (const line of lines) this.log(line)
    await carryEntries(location, step, keys)
  }
}
