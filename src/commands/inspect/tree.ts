/**
 * `musig inspect tree`: shows the aggregation tree of a batch, either from a running cluster or
 * offline from the batch id.
 */
import { Flags } from '@oclif/core'
import { MusigError } from '../../lib/base/errors.js'
import { idPrefix } from '../../lib/base/normalize-user-input.js'
import { roleOf } from '../../lib/inspect/batch/build-diagram-data.js'
import type { TreeData } from '../../lib/inspect/batch/diagram-data.js'
import { fetchTimeline, treeWithFaults } from '../../lib/inspect/batch/fetch-diagrams.js'
import { drawTreeDot } from '../../lib/inspect/tree/tree-graphviz.js'
import { drawTreeSvg } from '../../lib/inspect/tree/tree-svg.js'
import { drawTreeText } from '../../lib/inspect/tree/tree-text.js'
import { treeOf } from '../../lib/protocol/model/aggregation-tree.js'
import { type Manifest, readManifest } from '../../lib/protocol/model/manifest.js'
import { clusterFlag, MusigCommand } from '../../lib/tools/cli/base-command.js'
import { fileFlag } from '../../lib/tools/cli/path-flags.js'
import { readJsonInput } from '../../lib/tools/cli/read-input.js'
import { fromFlag, inspectedIdArgs } from '../../lib/tools/cli/transaction-flags.js'
import { writeOutput } from '../../lib/tools/cli/write-output-file.js'
import { readNumbers } from '../../lib/tools/cluster/open-cluster-client.js'
import { withBatch } from '../../lib/tools/explorer/open-batch.js'

export default class InspectTree extends MusigCommand {
  static override summary =
    'Show the aggregation tree of a batch: which signer forwards to which, and the outcome of each vote.'
  static override description =
    'Shows what became of each vote, according to the signer that proposed the batch, and when each signer voted and executed the batch. With --manifest, the tree is derived offline from the full batch id and the root signer. See docs/reference/diagrams.md.'
  static override examples = [
    '<%= config.bin %> inspect tree',
    '<%= config.bin %> inspect tree 3f2a91',
    '<%= config.bin %> inspect tree 3f2a91 --svg tree.svg',
    '<%= config.bin %> inspect tree 3f2a91 --dot - | dot -Tpng > tree.png',
    '<%= config.bin %> inspect tree BATCHID --manifest manifest.json --root 3',
  ]
  static override args = inspectedIdArgs
  static override flags = {
    svg: fileFlag({ description: 'Write the tree to this SVG file, - for stdout.' }),
    dot: fileFlag({ description: 'Write the tree to this Graphviz DOT file, - for stdout.', exclusive: ['svg'] }),
    manifest: fileFlag({ description: 'Derive the tree offline from this manifest.', exclusive: ['from'] }),
    root: Flags.integer({
      description: 'The index of the batch’s root signer, for use with --manifest.',
      min: 0,
      dependsOn: ['manifest'],
      helpValue: 'I',
    }),
    'batch-bytes': Flags.integer({
      description:
        'The size of the encoded batch, for use with the --manifest of a cluster with --fanout auto. The batch’s description in the API has it as batchBytes.',
      min: 1,
      dependsOn: ['manifest'],
      helpValue: 'N',
    }),
    ...fromFlag,
    ...clusterFlag,
  }

  async run(): Promise<object> {
    const { args, flags } = await this.parse(InspectTree)
    const { manifest, root = 0, from, cluster, svg, dot } = flags
    const notes: string[] = []
    const location = { home: this.home(flags), cluster }
    let data: TreeData
    if (manifest === undefined) {
      data = await withBatch(
        { ...location, from, id: args.id, draw: this.draw.bind(this) },
        async ({ source, asked, signers }) => {
          const batch = await source.rootView(asked.batchId)
          return {
            ...treeWithFaults(source, batch, await fetchTimeline(source, batch)),
            ...asked,
            ...signers,
          }
        },
      )
    } else {
      const given = readManifest(await readJsonInput(manifest))
      data = { ...offlineTree(args.id, given, root, flags['batch-bytes']), numbers: readNumbers(location, given) }
      if (!data.numbers) notes.push(`the numbers are indexes in the manifest of epoch ${given.epoch}; go by the names`)
      for (const note of notes) this.warn(note)
    }
    const file = svg ?? dot
    if (file === undefined) {
      this.draw((options) => drawTreeText(data, options))
      return data
    }
    if (file === '-' && this.jsonEnabled())
      throw new MusigError(
        'BAD_INPUT',
        'the diagram and --json cannot both go to stdout; give a file name for the diagram',
      )
    writeOutput(file, svg === undefined ? drawTreeDot(data, notes) : drawTreeSvg(data, notes))
    if (file !== '-') this.note(`The tree is in ${file}`)
    return data
  }
}

/**
 * Derives the tree of a batch from the manifest. Throws `BAD_INPUT` if the batch id is incomplete,
 * the root signer does not exist, or a size is needed and missing.
 */
function offlineTree(typed: string | undefined, manifest: Manifest, root: number, batchBytes?: number): TreeData {
  if (typed === undefined) throw new MusigError('BAD_INPUT', 'with --manifest, give the full id of a batch')
  const batchId = idPrefix(typed, 'batch')
  if (batchId.length !== 64)
    throw new MusigError(
      'BAD_INPUT',
      `the batch id ${typed} has ${batchId.length} digits; with --manifest all 64 are needed`,
    )
  if (root >= manifest.n)
    throw new MusigError('BAD_INPUT', `there is no signer ${root}; they are numbered 0 to ${manifest.n - 1}`)
  if (manifest.treeBytes !== undefined && batchBytes === undefined)
    throw new MusigError(
      'BAD_INPUT',
      'the trees of this cluster depend on the size of the batch; give --batch-bytes, or leave out --manifest to ask the signers',
    )
  const tree = treeOf(batchId, root, manifest, batchBytes)
  const nodes = tree.permutation.map((signer) => ({
    signer,
    parent: tree.parentOf(signer) ?? null,
    children: tree.childrenOf(signer),
    depth: tree.depthOf(signer),
    role: roleOf({ parent: tree.parentOf(signer) ?? null, children: tree.childrenOf(signer) }),
    state: 'unknown' as const,
    name: manifest.signers[signer]?.name,
    region: manifest.signers[signer]?.region || undefined,
  }))
  return { batchId, ballot: 0, root, depth: tree.depth, nodes }
}
