/** `musig inspect timeline`: shows the phases of a batch over time at each signer. */

import { Args } from '@oclif/core'
import { MusigError } from '../../lib/base/errors.js'
import { idPrefix } from '../../lib/base/normalize-user-input.js'
import { clusterFlag, MusigCommand } from '../../lib/cli/base-command.js'
import { fileFlag } from '../../lib/cli/path-flags.js'
import { writeOutput } from '../../lib/cli/write-output-file.js'
import { signerQueries } from '../../lib/client/query-all-nodes.js'
import { withCluster } from '../../lib/cluster/open-cluster-client.js'
import { defaultId } from '../../lib/explorer/open-batch.js'
import type { TimelineData } from '../../lib/inspect/batch/diagram-data.js'
import { fetchTimeline } from '../../lib/inspect/batch/fetch-diagrams.js'
import { numbersIn } from '../../lib/inspect/drawing/signer-numbers.js'
import { requestedBatch } from '../../lib/inspect/drawing/terminal-formatting.js'
import { drawTimelineSvg } from '../../lib/inspect/timeline/timeline-svg.js'
import { drawTimelineText } from '../../lib/inspect/timeline/timeline-text.js'

export default class InspectTimeline extends MusigCommand {
  static override summary =
    'Show the timeline of a batch: when each signer went through each protocol phase, and the critical path.'
  static override description =
    'Takes the id of a batch or of a transaction in it, and requests the recorded times from all signers. A signer keeps the times of its latest batches until it restarts. If a message appears to arrive before it was sent, a signer’s clock is skewed. The timeline marks that signer with ≈, and corrects its times by assuming that the proposal took as long to reach the signer as its vote took to return. The critical path is the chain of steps from the proposal to the decision in which each step waited for the previous one.'
  static override examples = [
    '<%= config.bin %> inspect timeline',
    '<%= config.bin %> inspect timeline 3f2a91 --svg timeline.svg',
    '<%= config.bin %> inspect timeline 3f2a91 --json',
  ]
  static override args = {
    id: Args.string({
      ignoreStdin: true,
      description: 'The id of a batch or transaction, or a prefix of it (default: the latest transaction).',
    }),
  }
  static override flags = {
    svg: fileFlag({ description: 'Write the timeline to this SVG file, - for stdout.' }),
    ...clusterFlag,
  }

  async run(): Promise<TimelineData> {
    const { args, flags } = await this.parse(InspectTimeline)
    const { svg, cluster } = flags
    const given = args.id === undefined ? undefined : idPrefix(args.id, 'batch or transaction')
    if (svg === '-' && this.jsonEnabled())
      throw new MusigError(
        'BAD_INPUT',
        'the diagram and --json cannot both go to stdout; give a file name for the diagram',
      )
    const data = await withCluster({ home: this.home(flags), cluster }, async (connection) => {
      const { client, numbering } = connection
      const id = given ?? (await defaultId(connection))
      const batch = await client.timeline(id)
      return {
        ...(await fetchTimeline(signerQueries(client, numbering), batch)),
        ...requestedBatch(batch.batchId, id),
        numbers: numbersIn(numbering, batch.epoch),
      }
    })
    if (svg !== undefined) {
      writeOutput(svg, drawTimelineSvg(data))
      if (svg !== '-') this.note(`The timeline is in ${svg}`)
    } else this.draw((options) => drawTimelineText(data, options))
    return data
  }
}
