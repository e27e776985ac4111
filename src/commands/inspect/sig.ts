/** `musig inspect sig`: shows and verifies the aggregate signatures of a batch. */
import { Flags } from '@oclif/core'
import { toHex } from '../../lib/base/bytes.js'
import { MusigError } from '../../lib/base/errors.js'
import { fetchSignatures } from '../../lib/inspect/batch/fetch-diagrams.js'
import { drawSignatureSvg } from '../../lib/inspect/signature/signature-svg.js'
import { drawSignatureText } from '../../lib/inspect/signature/signature-text.js'
import type { BatchSignature } from '../../lib/inspect/verification/verify-batch-signatures.js'
import { loadCrypto } from '../../lib/system/crypto/load-crypto.js'
import { clusterFlag, MusigCommand } from '../../lib/tools/cli/base-command.js'
import { fileFlag } from '../../lib/tools/cli/path-flags.js'
import { fromFlag, inspectedIdArgs } from '../../lib/tools/cli/transaction-flags.js'
import { writeOutput } from '../../lib/tools/cli/write-output-file.js'
import { withBatch } from '../../lib/tools/explorer/open-batch.js'

export default class InspectSig extends MusigCommand {
  static override summary =
    'Show the aggregate signatures of a batch: which signers signed which message, its ordering score, and the verification cost.'
  static override description =
    'Shows and verifies the aggregate signature of the votes, and those of any later rounds that the batch needed. If the signature of the votes is invalid, the command requests the individual votes to find the bad shares. Exit code 1: a signature does not verify. See docs/reference/diagrams.md.'
  static override examples = [
    '<%= config.bin %> inspect sig',
    '<%= config.bin %> inspect sig 3f2a91',
    '<%= config.bin %> inspect sig 3f2a91 --svg signature.svg',
    '<%= config.bin %> inspect sig 3f2a91 --phase accept --json',
  ]
  static override args = inspectedIdArgs
  static override flags = {
    phase: Flags.option({
      description: 'Show only the signature of this phase.',
      options: ['vote', 'endorse', 'accept'] as const,
    })(),
    svg: fileFlag({ description: 'Write the diagram to this SVG file, - for stdout.' }),
    ...fromFlag,
    ...clusterFlag,
  }

  async run(): Promise<object> {
    const { args, flags } = await this.parse(InspectSig)
    const { phase, svg, cluster, from } = flags
    if (svg === '-' && this.jsonEnabled())
      throw new MusigError(
        'BAD_INPUT',
        'the diagram and --json cannot both go to stdout; give a file name for the diagram',
      )
    const request = { home: this.home(flags), cluster, from, id: args.id, draw: this.draw.bind(this) }
    const { batch, asked, signers, signatures } = await withBatch(request, async (open) => {
      const { source, batch } = open
      // The signatures are those of the queried signer, but only the root signer knows of invalid shares.
      const { tree } = await source.rootView(batch.batchId)
      const verifier = { bls: loadCrypto().bls, now: () => performance.now() }
      const all = await fetchSignatures(source, verifier, { ...batch, tree }, from)
      const signatures = all.filter((signature) => phase === undefined || signature.phase === phase)
      if (signatures.length > 0) return { ...open, signatures }
      throw new MusigError(
        'NOT_FOUND',
        `this signer holds no ${phase ?? 'vote'} signature of batch ${batch.batchId.slice(0, 12)}${batch.status === 'pending' ? ': it is not decided yet' : ''}`,
      )
    })
    if (signatures.some(({ valid }) => !valid)) this.markCheckFailed()
    const named = signatures.map((signature) => ({ ...signature, ...asked, ...signers }))
    if (svg !== undefined) {
      writeOutput(svg, drawSignatureSvg(named))
      if (svg !== '-') this.note(`The signatures are in ${svg}`)
    } else this.draw((options) => drawSignatureText(named, options))
    const { batchId, path, ballot } = batch
    return {
      batchId,
      path,
      ballot,
      valid: signatures.every(({ valid }) => valid),
      signatures: signatures.map(signatureJson),
      ...signers,
    }
  }
}

function signatureJson({ multiSignature, ...data }: BatchSignature): object {
  const bitmaps = new Map(multiSignature.entries.map(({ message, signers }) => [toHex(message), toHex(signers)]))
  const { batchId: _, entries, ...rest } = data
  return { ...rest, entries: entries.map((entry) => ({ ...entry, bitmap: bitmaps.get(entry.message) })) }
}
