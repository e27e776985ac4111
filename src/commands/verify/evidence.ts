/**
 * `musig verify evidence`: verifies evidence against faulty signers offline, using only the
 * manifest.
 */
import { Flags } from '@oclif/core'
import { clusterFlag, MusigCommand } from '../../lib/cli/base-command.js'
import { fileArg, fileFlag } from '../../lib/cli/path-flags.js'
import { nameOf, readJsonInput } from '../../lib/cli/read-input.js'
import { readNumbering } from '../../lib/cluster/open-cluster-client.js'
import { verifiedManifests } from '../../lib/cluster/status/load-and-verify-manifests.js'
import { numberLines } from '../../lib/inspect/explain-signer-numbers-in-diagrams.js'
import { evidenceText, manifestsForEvidence, verifyEvidenceFile } from '../../lib/inspect/verify-evidence.js'
import { loadCrypto } from '../../lib/node/keys/select-crypto-backend.js'

export default class VerifyEvidence extends MusigCommand {
  static override summary =
    'Verify evidence offline, using only the manifest. Evidence proves that signers violated the protocol.'
  static override description =
    'Takes one proof, as a signer stores it in the “evidence” folder of its store. Verifies the manifest’s proofs of possession, every signature in the evidence, and that its two signed statements contradict each other. Only signers that signed both statements are listed, by their index in the manifest of the epoch shown. Without --manifest, the manifests of all epochs are read from the cluster’s folder; no signer is contacted. Exit code 1: the evidence is invalid. Exit code 2: it is malformed.'
  static override examples = [
    '<%= config.bin %> verify evidence double-vote-3f2a91.json --manifest manifest.json',
    '<%= config.bin %> verify evidence - --manifest manifest.json --json < evidence.json',
  ]
  static override args = { file: fileArg({ description: 'The evidence, - for stdin.', required: true }) }
  static override flags = {
    manifest: fileFlag({ description: 'The cluster’s manifest.' }),
    bls: Flags.option({ description: 'The BLS implementation to verify with.', options: ['blst', 'noble'] as const })(),
    ...clusterFlag,
  }

  async run(): Promise<object> {
    const { args, flags } = await this.parse(VerifyEvidence)
    const json = await readJsonInput(args.file)
    const crypto = loadCrypto(flags.bls)
    const given = flags.manifest === undefined ? undefined : await readJsonInput(flags.manifest)
    const clusterLocation = { home: this.home(flags), cluster: flags.cluster }
    const known = verifiedManifests(given, clusterLocation, crypto.bls)
    // A given manifest is used as it is, because operators may have reconfigured the cluster since.
    const manifests = given === undefined ? manifestsForEvidence(known, json) : known
    const name = nameOf(args.file)
    // Some kinds of evidence do not state their epoch, so the manifest of every epoch is tried.
    const [latest = known[0]] = manifests
    const manifest = manifests.find((one) => verifyEvidenceFile(crypto, one, json, name).valid) ?? latest
    const verdict = verifyEvidenceFile(crypto, manifest, json, name)
    if (!verdict.valid) this.markCheckFailed()
    this.draw((options) => evidenceText(verdict, manifest, options))
    if (verdict.valid && given === undefined)
      for (const line of numberLines(readNumbering(clusterLocation), manifest.epoch)) this.log(line)
    return { ...verdict, epoch: manifest.epoch }
  }
}
