/** `musig verify proof`: verifies a proof file offline, using only the genesis manifest. */

import { Flags } from '@oclif/core'
import { sha256Id } from '../../lib/base/hash.js'
import { numbersAfter } from '../../lib/inspect/drawing/signer-numbers.js'
import { proofVerdictText } from '../../lib/inspect/verification/format-proof-verdict.js'
import type { ProvedSealedValue } from '../../lib/protocol/results/disclosed-values.js'
import { readProofFile } from '../../lib/protocol/results/proof-file.js'
import { verifyProofFile } from '../../lib/protocol/results/verify-proof-file.js'
import { loadCrypto } from '../../lib/system/crypto/load-crypto.js'
import { clusterFlag, MusigCommand } from '../../lib/tools/cli/base-command.js'
import { fileArg, fileFlag, folderFlag } from '../../lib/tools/cli/path-flags.js'
import { nameOf, readJsonInput } from '../../lib/tools/cli/read-input.js'
import { verifiedManifest } from '../../lib/tools/cluster/load-and-verify-manifests.js'
import { saveDisclosedFile } from '../../lib/tools/cluster/save-disclosed-files.js'

export default class VerifyProof extends MusigCommand {
  static override summary =
    'Verify a proof file offline, using only the genesis manifest. It proves a receipt, or the value of a key.'
  static override description =
    'Takes a file from tx show --proof or query --proof. The proof of a transaction shows its position in the order and its receipt, which may say that it failed. The proof of a key shows its value at a height, and not that this value is still the latest. Exit code 1: the proof is invalid. Exit code 2: it is malformed. See docs/reference/command-details.md.'
  static override examples = [
    '<%= config.bin %> tx show 3f2a91 --proof proof.json && <%= config.bin %> verify proof proof.json',
    '<%= config.bin %> verify proof proof.json --manifest manifest.json --json',
    '<%= config.bin %> query acct:alice --proof - | <%= config.bin %> verify proof - --manifest manifest.json',
  ]
  static override args = { file: fileArg({ description: 'The proof file, - for stdin.', required: true }) }
  static override flags = {
    manifest: fileFlag({ description: 'The cluster’s genesis manifest (epoch 0).' }),
    save: folderFlag({ description: 'Save the sealed files that a valid proof discloses in this folder.' }),
    bls: Flags.option({ description: 'The BLS implementation to verify with.', options: ['blst', 'noble'] as const })(),
    ...clusterFlag,
  }

  async run(): Promise<object> {
    const { args, flags } = await this.parse(VerifyProof)
    const file = readProofFile(await readJsonInput(args.file), nameOf(args.file))
    const crypto = loadCrypto(flags.bls)
    const given = flags.manifest === undefined ? undefined : await readJsonInput(flags.manifest)
    const genesis = verifiedManifest(given, { home: this.home(flags), cluster: flags.cluster }, crypto.bls, 0)
    const verdict = verifyProofFile(crypto, genesis, file)
    if (!verdict.valid) this.markCheckFailed()
    const numbers = verdict.valid ? numbersAfter(genesis, file.reconfigurations) : undefined
    this.draw((options) => proofVerdictText(verdict, options, numbers))
    if (!verdict.valid) return verdict
    const disclosed = verdict.type === 'values' ? verdict.sealed : undefined
    const hasFiles = disclosed?.some(({ file }) => file) ?? false
    if (hasFiles && flags.save === undefined) this.log('To save the sealed files, add --save DIR.')
    if (!hasFiles && flags.save !== undefined) this.warn('the proof discloses no file, so nothing is saved')
    if (!disclosed) return verdict
    const sealed = []
    for (const one of disclosed) sealed.push(await this.#saveAndDescribe(one, flags.save))
    return { ...verdict, sealed }
  }

  /** The JSON has a file's size and digest in the place of its content. */
  async #saveAndDescribe({ file, ...rest }: ProvedSealedValue, folder: string | undefined): Promise<object> {
    if (!file) return rest
    const path = folder === undefined ? null : await saveDisclosedFile(folder, rest.reference, file)
    if (path !== null) this.log(`Saved ${path}`)
    const { name, type, content } = file
    return { ...rest, file: { name, type, bytes: content.length, sha256: sha256Id(content), path } }
  }
}
