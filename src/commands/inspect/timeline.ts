/**
 * `musig inspect timeline`: shows the phases of a batch over time at each signer, or several
 * transactions on one time axis.
 */

import { Args } from '@oclif/core'
import { MusigError } from '../../lib/base/errors.js'
import { idPrefix } from '../../lib/base/normalize-user-input.js'
import { signerQueries } from '../../lib/client/query-all-nodes.js'
import { DIAGRAM_LIMITS, type TimelineData } from '../../lib/inspect/batch/diagram-data.js'
import { fetchTimeline } from '../../lib/inspect/batch/fetch-diagrams.js'
import type { ConcurrencyData } from '../../lib/inspect/concurrency/concurrency-data.js'
import { drawConcurrencySvg } from '../../lib/inspect/concurrency/concurrency-svg.js'
import { drawConcurrencyText } from '../../lib/inspect/concurrency/concurrency-text.js'
import { fetchConcurrency } from '../../lib/inspect/concurrency/fetch-concurrency.js'
import { numbersIn } from '../../lib/inspect/drawing/signer-numbers.js'
import { requestedBatch } from '../../lib/inspect/drawing/terminal-formatting.js'
import { drawTimelineSvg } from '../../lib/inspect/timeline/timeline-svg.js'
import { drawTimelineText } from '../../lib/inspect/timeline/timeline-text.js'
import { clusterFlag, MusigCommand } from '../../lib/tools/cli/base-command.js'
import { fileFlag } from '../../lib/tools/cli/path-flags.js'
import { writeOutput } from '../../lib/tools/cli/write-output-file.js'
import { type ClusterLocation, withCluster } from '../../lib/tools/cluster/open-cluster-client.js'
import { defaultId } from '../../lib/tools/explorer/open-batch.js'

export default class InspectTimeline extends MusigCommand {
  static override summary =
    'Show when each signer went through each phase of a batch, or which of several transactions ran concurrently and which waited.'
  static override description =
    `Takes the id of a batch or of a transaction in it, and requests the recorded times from all signers. With 2 to ${DIAGRAM_LIMITS.timelineTransactions} ids, it draws one bar for each on a common time axis, and says which ran concurrently, which depends on which through which key, and how long it waited. See docs/reference/diagrams.md.`
  static override examples = [
    '<%= config.bin %> inspect timeline',
    '<%= config.bin %> inspect timeline 3f2a91 --svg timeline.svg',
    '<%= config.bin %> inspect timeline 3f2a91 --json',
    '<%= config.bin %> inspect timeline 3f2a91 7c2fdc 4e3c9f',
  ]
  static override strict = false
  static override args = {
    id: Args.string({
      ignoreStdin: true,
      description: 'The ids of batches or transactions, or prefixes of them (default: the latest transaction).',
    }),
  }
  static override flags = {
    svg: fileFlag({ description: 'Write the timeline to this SVG file, - for stdout.' }),
    ...clusterFlag,
  }

  async run(): Promise<TimelineData | ConcurrencyData> {
    const { argv, flags } = await this.parse(InspectTimeline)
    const { svg } = flags
    const ids = argv.map((typed) => idPrefix(String(typed), 'batch or transaction'))
    if (ids.length > DIAGRAM_LIMITS.timelineTransactions)
      throw new MusigError(
        'BAD_INPUT',
        `${ids.length} ids were given; give at most ${DIAGRAM_LIMITS.timelineTransactions}`,
      )
    if (svg === '-' && this.jsonEnabled())
      throw new MusigError(
        'BAD_INPUT',
        'the diagram and --json cannot both go to stdout; give a file name for the diagram',
      )
    const location = { home: this.home(flags), cluster: flags.cluster }
    const data = ids.length > 1 ? await fetchSeveral(location, ids) : await fetchOne(location, ids[0])
    if (svg !== undefined) {
      writeOutput(svg, 'overlaps' in data ? drawConcurrencySvg(data) : drawTimelineSvg(data))
      if (svg !== '-') this.note(`The timeline is in ${svg}`)
    } else
      this.draw((options) =>
        'overlaps' in data ? drawConcurrencyText(data, options) : drawTimelineText(data, options),
      )
    return data
  }
}

function fetchOne(location: ClusterLocation, given: string | undefined): Promise<TimelineData> {
  return withCluster(location, async (connection) => {
    const { client, numbering } = connection
    const id = given ?? (await defaultId(connection))
    const batch = await client.timeline(id)
    return {
      ...(await fetchTimeline(signerQueries(client, numbering), batch)),
      ...requestedBatch(batch.batchId, id),
      numbers: numbersIn(numbering, batch.epoch),
    }
  })
}

function fetchSeveral(location: ClusterLocation, ids: readonly string[]): Promise<ConcurrencyData> {
  return withCluster(location, ({ client, numbering }) => fetchConcurrency(signerQueries(client, numbering), ids))
}
