/**
 * `musig inspect order`: shows how the order of conflicting batches was derived, either from a
 * running cluster or offline from a file of votes. With fair order, it shows the arrival times of a
 * transaction.
 */
import { Args } from '@oclif/core'
import { MusigError } from '../../lib/base/errors.js'
import { idPrefix } from '../../lib/base/normalize-user-input.js'
import { wrap } from '../../lib/base/terminal-width.js'
import { clusterFlag, MusigCommand } from '../../lib/cli/base-command.js'
import { fileFlag } from '../../lib/cli/path-flags.js'
import { readJsonInput } from '../../lib/cli/read-input.js'
import { textOptions } from '../../lib/cli/terminal-output.js'
import { fromFlag } from '../../lib/cli/transaction-flags.js'
import { writeOutput } from '../../lib/cli/write-output-file.js'
import { type ClusterConnection, withCluster } from '../../lib/cluster/open-cluster-client.js'
import { isReconfiguration } from '../../lib/core/model/dependency-keys.js'
import { type ArrivalTimes, NO_REPORTS } from '../../lib/inspect/arrival-times.js'
import { drawArrivalsSvg } from '../../lib/inspect/arrival-times-svg.js'
import { drawOrderSvg } from '../../lib/inspect/batch-order-diagram-svg.js'
import type { OrderData } from '../../lib/inspect/diagram-data.js'
import { numberLines } from '../../lib/inspect/explain-signer-numbers-in-diagrams.js'
import { ArrivalTimesFetcher } from '../../lib/inspect/fetch-arrival-times.js'
import { fetchOrder } from '../../lib/inspect/fetch-batch-diagrams.js'
import { drawArrivalsText } from '../../lib/inspect/format-arrival-times.js'
import { drawOrderText } from '../../lib/inspect/format-order-diagram.js'
import { explainOrderText } from '../../lib/inspect/format-order-tables.js'
import type { TransactionData } from '../../lib/inspect/format-transaction.js'
import { deriveFromVotes } from '../../lib/inspect/parse-votes-file.js'
import { requestedBatch, shortId } from '../../lib/inspect/terminal-formatting.js'
import type { Client, NodeRef } from '../../lib/node/client/client.js'
import { signerQueries } from '../../lib/node/client/query-all-nodes.js'
import { nodeEd25519 } from '../../lib/node/keys/ed25519.js'

export default class InspectOrder extends MusigCommand {
  static override summary =
    'Explain the order of conflicting batches: arrival order at each signer, ordering scores, predecessors and a line diagram.'
  static override description =
    'Shows a batch (given by its id or the id of a transaction in it) and the nearby batches that share its keys. On a cluster with fair order, the id of a transaction shows when each signer received that transaction and its neighbours instead. With --votes, derives the order of up to 2,000 batches offline from a file: {"n":5,"tolerance":"1/2","batches":{"T1":["acct:a"],…},"arrivals":[["T1","T3"],…]} with one arrival list for each signer, or "votes":{"T1":[{"signer":0,"before":["T3"]},…]} instead of arrivals. The smaller name wins a tie, unless the file has "priorities":{"T1":{"rank":2,"sequence":0},…} for all batches.'
  static override examples = [
    '<%= config.bin %> inspect order 3f2a91',
    '<%= config.bin %> inspect order 3f2a91 --svg order.svg',
    '<%= config.bin %> inspect order --votes votes.json --json',
  ]
  static override args = {
    id: Args.string({ ignoreStdin: true, description: 'The id of a batch or transaction, or a prefix of it.' }),
  }
  static override flags = {
    votes: fileFlag({ description: 'Derive the order from the votes in this file, - for stdin.', exclusive: ['from'] }),
    svg: fileFlag({ description: 'Write the line diagram to this SVG file, - for stdout.' }),
    ...fromFlag,
    ...clusterFlag,
  }

  async run(): Promise<object> {
    const { args, flags } = await this.parse(InspectOrder)
    const { votes, svg, cluster, from } = flags
    if ((args.id === undefined) === (votes === undefined))
      throw new MusigError('BAD_INPUT', 'give the id of a batch or transaction, or --votes FILE')
    const { data, notes, arrivalTimes, hint }: Fetched =
      votes === undefined
        ? await withCluster({ home: this.home(flags), cluster }, (connection) =>
            fetchFrom(connection, idPrefix(args.id ?? '', 'batch or transaction'), from),
          )
        : { data: deriveFromVotes(await readJsonInput(votes)), notes: [] }
    for (const note of notes) this.warn(note)
    if (svg === '-' && this.jsonEnabled())
      throw new MusigError(
        'BAD_INPUT',
        'the diagram and --json cannot both go to stdout; give a file name for the diagram',
      )
    if (svg !== undefined) {
      writeOutput(svg, arrivalTimes ? drawArrivalsSvg(arrivalTimes, notes) : drawOrderSvg(data, notes))
      if (svg !== '-') this.note(`The line diagram is in ${svg}`)
    } else if (arrivalTimes) {
      const { width } = textOptions()
      this.draw((options) => drawArrivalsText(arrivalTimes, [], options))
      const batch = `musig inspect order ${shortId(arrivalTimes.transaction.batchId)} shows the votes on its batch.`
      for (const line of ['', ...arrivalTimes.sentences, batch].flatMap((one) => wrap(one, width))) this.log(line)
    } else if (!this.jsonEnabled()) {
      this.draw((options) => drawOrderText(data, options))
      this.log()
      this.draw((options) => explainOrderText(data, options))
      if (hint !== undefined) this.note(hint)
    }
    return { ...data, arrivalTimes }
  }
}

/** What the command shows. `arrivalTimes` is set for a transaction of a cluster with fair order. */
interface Fetched {
  data: OrderData
  notes: string[]
  arrivalTimes?: ArrivalTimes | null | undefined
  hint?: string
}

async function fetchFrom({ client, numbering }: ClusterConnection, id: string, from?: NodeRef): Promise<Fetched> {
  const source = signerQueries(client, numbering)
  const isFair = numbering.manifestOf().order === 'fair'
  const transaction = isFair ? await findTransaction(client, id, from) : undefined
  const arrivalTimes = transaction && (await new ArrivalTimesFetcher(source, nodeEd25519, from).fetch(transaction))
  const { batchId, epoch } = await client.timeline(id, { from })
  const data = await fetchOrder(source, batchId, from, requestedBatch(batchId, id))
  return { data, notes: numberLines(numbering, epoch), arrivalTimes, ...(isFair && { hint: hintAbout(data, batchId) }) }
}

/** Says where to find the arrival times of a batch that has fair order. */
function hintAbout({ batches }: OrderData, batchId: string): string {
  const { keys = [], transactions } = batches.find(({ id }) => id === batchId) ?? {}
  if (isReconfiguration(keys)) return NO_REPORTS
  return `musig inspect order ${shortId(transactions?.first ?? 'TRANSACTION')} shows when each signer received the batch’s first transaction.`
}

/** Returns undefined if no transaction has this id, which may then be the id of a batch. */
function findTransaction(client: Client, id: string, from?: NodeRef): Promise<TransactionData | undefined> {
  return client.show(id, { from }).catch((error: unknown) => {
    if (error instanceof MusigError && error.code === 'NOT_FOUND') return undefined
    throw error
  })
}
