/**
 * `musig verify evidence`: verifies evidence against faulty signers offline, using only the
 * manifest.
 */
import { Flags } from '@oclif/core'
import { clusterFlag, MusigCommand } from '../../lib/cli/base-command.js'
import { fileArg, fileFlag } from '../../lib/cli/path-flags.js'
import { nameOf, readJsonInput } from '../../lib/cli/read-input.js'
import { verifiedManifests } from '../../lib/cluster/load-and-verify-manifests.js'
import { readNumbers } from '../../lib/cluster/open-cluster-client.js'
import { loadCrypto } from '../../lib/crypto/load-crypto.js'
import { evidenceText, judgeEvidence, judgeWithFolder } from '../../lib/inspect/verification/verify-evidence.js'

export default class VerifyEvidence extends MusigCommand {
  static override summary =
    'Verify evidence offline, using only the genesis manifest. Evidence proves that signers violated the protocol.'
  static override description =
    'Takes one proof, from inspect faults --export or from the “evidence” folder of a signer’s store. Verifies the manifest’s proofs of possession, the reconfigurations in the file, every signature in the evidence, and that its two signed statements contradict each other. Only signers that signed both statements are listed. A file without reconfigurations needs the manifest of its own epoch. Without --manifest, the manifests of all epochs are read from the cluster’s folder; no signer is contacted. Exit code 1: the evidence is invalid. Exit code 2: it is malformed.'
  static override examples = [
    '<%= config.bin %> verify evidence double-vote-3f2a91.json --manifest manifest.json',
    '<%= config.bin %> verify evidence - --manifest manifest.json --json < evidence.json',
  ]
  static override args = { file: fileArg({ description: 'The evidence, - for stdin.', required: true }) }
  static override flags = {
    manifest: fileFlag({ description: 'The cluster’s genesis manifest, or the manifest of the evidence’s epoch.' }),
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
    const judge = given === undefined ? judgeWithFolder : judgeEvidence
    const judged = judge(crypto, known, json, nameOf(args.file))
    const { verdict, manifest } = judged
    const numbers = readNumbers(clusterLocation, manifest) ?? judged.numbers
    if (!verdict.valid) this.markCheckFailed()
    this.draw((options) => evidenceText({ ...judged, numbers }, options))
    if (!verdict.valid && given !== undefined && !Object.hasOwn(json as object, 'epoch') && !this.jsonEnabled())
      this.log(
        'The file names no epoch. If it is from another epoch than the manifest, export it with musig inspect faults.',
      )
    return { ...verdict, epoch: manifest.epoch, numbers }
  }
}
