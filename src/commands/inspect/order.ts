/**
 * `musig inspect order`: shows how the order of conflicting batches was derived, either from a
 * running cluster or offline from a file of votes. With fair order, it shows the arrival times of a
 * transaction.
 */
import { Flags } from '@oclif/core'
import { MusigError } from '../../lib/base/errors.js'
import { joined } from '../../lib/base/sanitize-output.js'
import type { NodeRef } from '../../lib/client/client.js'
import { type ArrivalTimes, NO_REPORTS } from '../../lib/inspect/arrivals/arrival-times.js'
import { drawArrivalsSvg } from '../../lib/inspect/arrivals/arrival-times-svg.js'
import { drawArrivalsText } from '../../lib/inspect/arrivals/arrival-times-text.js'
import { ArrivalTimesFetcher } from '../../lib/inspect/arrivals/fetch-arrival-times.js'
import { DIAGRAM_LIMITS, type OrderData } from '../../lib/inspect/batch/diagram-data.js'
import { fetchOrder } from '../../lib/inspect/batch/fetch-diagrams.js'
import { sentenceLines, verdictOf } from '../../lib/inspect/batch/verdict.js'
import { printLines, shortId } from '../../lib/inspect/drawing/terminal-formatting.js'
import { predecessorSentences } from '../../lib/inspect/order/order-explanations.js'
import { nearestBatches } from '../../lib/inspect/order/order-layout.js'
import { drawDetailedOrderSvg, drawOrderSvg } from '../../lib/inspect/order/order-svg.js'
import { drawOrderText } from '../../lib/inspect/order/order-text.js'
import { explainOrderText } from '../../lib/inspect/order/tables-text.js'
import { deriveFromVotes } from '../../lib/inspect/order/votes-file.js'
import { isReconfiguration } from '../../lib/protocol/model/dependency-keys.js'
import { nodeEd25519 } from '../../lib/system/crypto/ed25519.js'
import { clusterFlag, MusigCommand } from '../../lib/tools/cli/base-command.js'
import { fileFlag } from '../../lib/tools/cli/path-flags.js'
import { readJsonInput } from '../../lib/tools/cli/read-input.js'
import { fromFlag, inspectedIdArgs } from '../../lib/tools/cli/transaction-flags.js'
import { writeOutput } from '../../lib/tools/cli/write-output-file.js'
import { type OpenBatch, withBatch } from '../../lib/tools/explorer/open-batch.js'

export default class InspectOrder extends MusigCommand {
  static override summary =
    'Explain the order of conflicting batches: arrival order at each signer, ordering scores, predecessors and a line diagram.'
  static override description =
    'Takes the id of a batch or of a transaction in it, and shows that batch and the nearby batches that share its keys. On a cluster with fair order, the id of a transaction shows when each signer received that transaction and its neighbours instead. With --votes, the command derives an order offline from a file, whose format is in docs/reference/command-details.md. See docs/reference/diagrams.md.'
  static override examples = [
    '<%= config.bin %> inspect order',
    '<%= config.bin %> inspect order 3f2a91 --details',
    '<%= config.bin %> inspect order 3f2a91 --svg order.svg',
    '<%= config.bin %> inspect order --votes votes.json --json',
  ]
  static override args = inspectedIdArgs
  static override flags = {
    votes: fileFlag({ description: 'Derive the order from the votes in this file, - for stdin.', exclusive: ['from'] }),
    svg: fileFlag({ description: 'Write the line diagram and the scores to this SVG file, - for stdout.' }),
    details: Flags.boolean({
      description: 'Draw all nearby batches, and add the tables of votes, pairs, predecessors and components.',
    }),
    ...fromFlag,
    ...clusterFlag,
  }

  async run(): Promise<object> {
    const { args, flags } = await this.parse(InspectOrder)
    const { votes, svg, cluster, from } = flags
    if (args.id !== undefined && votes !== undefined)
      throw new MusigError('BAD_INPUT', 'give the id of a batch or transaction, or --votes FILE, but not both')
    const request = { home: this.home(flags), cluster, from, id: args.id, draw: this.draw.bind(this) }
    const { data, arrivalTimes, hint }: Fetched =
      votes === undefined
        ? await withBatch(request, (open) => fetchFrom(open, from))
        : { data: deriveFromVotes(await readJsonInput(votes)) }
    if (svg === '-' && this.jsonEnabled())
      throw new MusigError(
        'BAD_INPUT',
        'the diagram and --json cannot both go to stdout; give a file name for the diagram',
      )
    const marked = arrivalTimes && { ...arrivalTimes, findings: data.findings }
    const shown = flags.details ? data : nearestBatches(data, DIAGRAM_LIMITS.batchesOnScreen)
    if (svg !== undefined) {
      const drawSvg = flags.details ? drawDetailedOrderSvg : drawOrderSvg
      writeOutput(svg, marked ? drawArrivalsSvg(marked) : drawSvg(shown))
      if (svg !== '-') this.note(`The line diagram is in ${svg}`)
    } else if (marked) {
      const batch = `musig inspect order ${shortId(marked.transaction.batchId)} shows the votes on its batch.`
      const verdict = verdictOf(marked, ...marked.sentences, ...predecessorSentences(data, 'Its batch'))
      this.draw((options) =>
        joined([
          printLines(sentenceLines(verdict, options.width), options),
          drawArrivalsText(marked, [batch], options),
        ]),
      )
    } else if (!this.jsonEnabled()) {
      const more = data.batches.length - shown.batches.length
      this.draw((options) => drawOrderText(shown, options))
      if (more > 0)
        this.log(`--details also draws ${more} more ${more === 1 ? 'batch' : 'batches'} with the same keys.`)
      if (flags.details) {
        this.log()
        this.draw((options) => explainOrderText(data, options))
      }
      if (hint !== undefined) this.note(hint)
    }
    return { ...data, arrivalTimes }
  }
}

/** What the command shows. `arrivalTimes` is set for a transaction of a cluster with fair order. */
interface Fetched {
  data: OrderData
  arrivalTimes?: ArrivalTimes | null | undefined
  hint?: string
}

async function fetchFrom({ connection, source, asked, signers }: OpenBatch, from?: NodeRef): Promise<Fetched> {
  const { batchId, txId } = asked
  const data = { ...(await fetchOrder(source, batchId, from, { batchId, txId })), ...signers }
  if (source.manifestOf().order !== 'fair') return { data }
  const transaction = txId === undefined ? undefined : await connection.client.show(txId, { from })
  const times = transaction && (await new ArrivalTimesFetcher(source, nodeEd25519, from).fetch(transaction))
  return { data, arrivalTimes: times, hint: hintAbout(data, batchId) }
}

/** Says where to find the arrival times of a batch that has fair order. */
function hintAbout({ batches }: OrderData, batchId: string): string {
  const { keys = [], transactions } = batches.find(({ id }) => id === batchId) ?? {}
  if (isReconfiguration(keys)) return NO_REPORTS
  return `musig inspect order ${shortId(transactions?.first ?? 'TRANSACTION')} shows when each signer received the batch’s first transaction.`
}
