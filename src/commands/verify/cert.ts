/** `musig verify cert`: verifies a certificate offline, using only the manifest. */

import { Flags } from '@oclif/core'
import { certificateText } from '../../lib/inspect/verification/format-certificate.js'
import { readCertificateFile } from '../../lib/inspect/verification/verify-certificate.js'
import { loadCrypto } from '../../lib/system/crypto/load-crypto.js'
import { clusterFlag, MusigCommand } from '../../lib/tools/cli/base-command.js'
import { fileArg, fileFlag } from '../../lib/tools/cli/path-flags.js'
import { nameOf, readJsonInput } from '../../lib/tools/cli/read-input.js'
import { judgeCertificate } from '../../lib/tools/cluster/load-and-verify-manifests.js'
import { readNumbers } from '../../lib/tools/cluster/open-cluster-client.js'

export default class VerifyCert extends MusigCommand {
  static override summary =
    'Verify a certificate offline, using only the manifest. A certificate proves that a batch was decided.'
  static override description =
    'Takes a certificate from tx show --certificate or GET /api/certificates/ID. A certificate proves that the batch was decided, and with which predecessors. It does not prove the position of a transaction in the order, or its receipt. Exit code 1: the certificate is invalid. Exit code 2: it is malformed. See docs/reference/command-details.md.'
  static override examples = [
    '<%= config.bin %> tx show 3f2a91 --certificate certificate.json && <%= config.bin %> verify cert certificate.json',
    '<%= config.bin %> verify cert certificate.json --manifest manifest.json --json',
    'curl -s http://127.0.0.1:7000/api/certificates/3f2a91 | <%= config.bin %> verify cert - --manifest manifest.json',
  ]
  static override args = { file: fileArg({ description: 'The certificate, - for stdin.', required: true }) }
  static override flags = {
    manifest: fileFlag({ description: 'The genesis manifest, or that of the certificate’s epoch.' }),
    bls: Flags.option({ description: 'The BLS implementation to verify with.', options: ['blst', 'noble'] as const })(),
    ...clusterFlag,
  }

  async run(): Promise<object> {
    const { args, flags } = await this.parse(VerifyCert)
    const file = readCertificateFile(await readJsonInput(args.file), nameOf(args.file))
    const crypto = loadCrypto(flags.bls)
    const given = flags.manifest === undefined ? undefined : await readJsonInput(flags.manifest)
    const clusterLocation = { home: this.home(flags), cluster: flags.cluster }
    const { epoch } = file.certificate
    const { manifest, verdict } = judgeCertificate(crypto, given, clusterLocation, file)
    if (!verdict.valid) this.markCheckFailed()
    this.draw((options) => certificateText(verdict, manifest, options, readNumbers(clusterLocation, manifest)))
    return { ...verdict, epoch }
  }
}
