/**
 * `musig manifest approve`: signs a genesis manifest or a reconfiguration proposal with a signer's
 * key.
 */
import { basename, join } from 'node:path'
import { Flags } from '@oclif/core'
import { equalBytes } from '../../lib/base/bytes.js'
import { MusigError, shellWord } from '../../lib/base/errors.js'
import { listOf } from '../../lib/base/normalize-user-input.js'
import { reconfigurationLines } from '../../lib/inspect/manifest/format-reconfiguration.js'
import { Keyring, type StoredKey } from '../../lib/node/keys/keyring.js'
import { type ApprovalSubject, approvalJson, signApproval } from '../../lib/node/keys/manifest-approvals.js'
import { isMachineStep } from '../../lib/protocol/model/state-machine-steps.js'
import { loadCrypto } from '../../lib/system/crypto/load-crypto.js'
import { writeDocument } from '../../lib/system/private-files.js'
import { MusigCommand } from '../../lib/tools/cli/base-command.js'
import { operatorTargetFlags } from '../../lib/tools/cli/flags-for-submitting-reconfiguration.js'
import { keysFlag, passphraseFlag } from '../../lib/tools/cli/keyring-flag.js'
import { readPassphrase } from '../../lib/tools/cli/passphrase-prompt.js'
import { fileArg, fileFlag } from '../../lib/tools/cli/path-flags.js'
import { nameOf, readJsonInput } from '../../lib/tools/cli/read-input.js'
import { allowUnsandboxedFlag } from '../../lib/tools/cli/state-machine-flag.js'
import { ClusterFolder, clustersOf } from '../../lib/tools/cluster/cluster-folder.js'
import { describeDeparture } from '../../lib/tools/cluster/members/departure.js'
import { signerKeysIn } from '../../lib/tools/cluster/members/successor-key.js'
import {
  nextManifestOf,
  type Proposal,
  readApprovalSubject,
} from '../../lib/tools/cluster/reconfiguration/proposal-file.js'
import {
  checkWithOwnSigner,
  type OperatorTarget,
  refuseStaleProposal,
} from '../../lib/tools/cluster/reconfiguration/reconfiguration-client.js'
import { refuseLeavingSandbox } from '../../lib/tools/cluster/require-sandbox.js'
import { evictionWarning } from '../../lib/tools/cluster/sizing-advice.js'

/** Returns the keyring's keys of the signers that can approve. Throws `NOT_FOUND` if there is none. */
async function allKeysFor({ name, signers }: ApprovalSubject, ring: Keyring): Promise<StoredKey[]> {
  const found = (await signerKeysIn(ring)).filter((key) =>
    signers.some(({ publicKey }) => equalBytes(publicKey, key.publicKey)),
  )
  if (found.length > 0) return found
  throw new MusigError('NOT_FOUND', `${ring.folder} has no key that can approve ${name}; give its folder with --keys`)
}

/** A successor that has joined may still wait beside the keyring, if another operator has submitted its replacement. */
async function keyFor({ signers }: ApprovalSubject, ring: Keyring, wanted: string | undefined): Promise<StoredKey> {
  const canApprove = (key: StoredKey) => signers.some(({ publicKey }) => equalBytes(publicKey, key.publicKey))
  const found = await ring.find(wanted, 'signer')
  if (canApprove(found)) return found
  return (await signerKeysIn(ring)).find((key) => key.name === found.name && canApprove(key)) ?? found
}

/** Returns the name under which this machine knows a proposal's cluster, preferring `given`. */
function registeredNameOf(home: string, given: string, { manifest }: Proposal): string | undefined {
  const isOfProposal = (folder: ClusterFolder): boolean => {
    try {
      return folder.read().id === manifest.clusterId
    } catch {
      return false
    }
  }
  return [new ClusterFolder(home, given), ...clustersOf(home)].find(isOfProposal)?.name
}

export default class ManifestApprove extends MusigCommand {
  static override summary = 'Approve a genesis manifest or a reconfiguration proposal with your signer’s key.'
  static override description =
    'Review the file first with “musig manifest show FILE”. The key stays on this machine; the approval is a small file that you share. The command refuses a proposal that can no longer take effect, and names the tokens and peers that would end. Before it approves an upgrade or repair, this command asks your signer (--api or --cluster) whether it has the new file, and whether the listed transactions are fatal. See docs/operating/reconfiguration.md.'
  static override examples = [
    '<%= config.bin %> manifest approve manifest.json --key alice',
    '<%= config.bin %> manifest approve admit-eve.json --cluster bank',
    '<%= config.bin %> manifest approve repair-3.json --key alice --api http://127.0.0.1:7443',
  ]
  static override args = {
    file: fileArg({ description: 'The manifest or the reconfiguration proposal.', required: true }),
  }
  static override flags = {
    key: Flags.string({
      description: 'The key, by name or by the first 6 or more digits of its public key (default: the only one).',
      helpValue: 'NAME',
    }),
    all: Flags.boolean({
      description: 'Approve with every key in the keyring that belongs to one of the signers.',
      exclusive: ['key', 'out'],
    }),
    ...keysFlag,
    ...passphraseFlag,
    addresses: Flags.string({ hidden: true }),
    ...operatorTargetFlags,
    force: Flags.boolean({ description: 'Approve an upgrade or repair without asking your signer.' }),
    ...allowUnsandboxedFlag,
    out: fileFlag({
      description:
        'The output file for the approval (default: named after FILE and the key, as in manifest.alice.json).',
    }),
  }

  async run(): Promise<object> {
    const { args, flags } = await this.parse(ManifestApprove)
    if (flags.addresses !== undefined)
      throw new MusigError(
        'BAD_INPUT',
        '--addresses has been removed, because a new signer announces its own address; leave it out. Its operator gives the address to: musig deploy --address',
      )
    const crypto = loadCrypto()
    const { matter, proposal } = readApprovalSubject(await readJsonInput(args.file), crypto, nameOf(args.file))
    const ring = new Keyring(flags.keys ?? join(this.home(flags), 'keys'))
    const keys = flags.all ? await allKeysFor(matter, ring) : [await keyFor(matter, ring, flags.key)]
    const client = keys.find(({ kind }) => kind !== 'signer')
    if (client) throw new MusigError('BAD_INPUT', `${client.name} is a client’s key; an approval needs a signer’s key`)
    const home = this.homePath(flags)
    const registered = proposal && registeredNameOf(home, flags.cluster, proposal)
    const target = { home, cluster: registered ?? flags.cluster, api: flags.api, tokenFile: flags['token-file'] }
    if (proposal) await this.#review(proposal, target, registered !== undefined)
    if (proposal && isMachineStep(proposal.step)) {
      const next = nextManifestOf(proposal)
      for (const line of reconfigurationLines({ ...proposal, steps: [proposal.step], next })) this.log(line)
      refuseLeavingSandbox(proposal.manifest.machine, next.machine, { allowUnsandboxed: flags['allow-unsandboxed'] })
      for (const { publicKey } of flags.force ? [] : keys) {
        const warning = await checkWithOwnSigner(target, proposal, publicKey)
        if (warning !== undefined) this.warn(warning)
      }
    }
    const weakness = proposal && evictionWarning(proposal.manifest, nextManifestOf(proposal))
    if (weakness) this.warn(weakness)
    const stem = basename(nameOf(args.file), '.json')
    const files: string[] = []
    for (const stored of keys) {
      const key = await ring.open(stored, crypto, (locked) =>
        readPassphrase(flags['passphrase-file'], locked, this.homePath(flags)),
      )
      const out = flags.out ?? `${stem}.${stored.name}.json`
      await writeDocument(out, approvalJson(signApproval(crypto.bls, matter, key)))
      files.push(out)
    }
    const names = keys.map(({ name }) => name)
    const submit = `musig manifest change ${shellWord(nameOf(args.file))} ${shellWord(stem)}.*.json --cluster NAME`
    const to = proposal
      ? `to the operator who submits the reconfiguration with: ${submit}`
      : 'to every operator who deploys with --approvals DIR'
    const next =
      flags.all && proposal ? `with the approvals of a quorum, run: ${submit}` : `send ${listOf(files)} ${to}`
    this.log(`${listOf(names)} ${keys.length === 1 ? 'approves' : 'approve'} ${matter.name}. Next: ${next}`)
    return { approves: matter.name, key: names[0], file: files[0], ...(flags.all && { keys: names, files }) }
  }

  async #review(proposal: Proposal, target: OperatorTarget, isRegistered: boolean): Promise<void> {
    if (!isRegistered && target.api === undefined)
      return this.log(
        'This machine does not know the cluster, so the proposal was not compared with its present state.',
      )
    const warning = await refuseStaleProposal(target, proposal, loadCrypto())
    if (warning !== undefined) return void this.warn(warning)
    if (!isRegistered) return
    const { lines, warnings } = await describeDeparture(target, proposal.step)
    for (const line of lines) this.log(line)
    if (lines.length > 0 && proposal.step.type === 'replace')
      this.log('An operator who replaces their own key can pass some of them on to the new one.')
    for (const line of warnings) this.warn(line)
  }
}
