/** Shows the proven and suspected faults, on the explorer's pages and in reports. */
import { timeText } from '../base/time.js'
import { Badge, Card, Table } from '../design/components.js'
import { signerRanges } from '../inspect/drawing/signer-numbers.js'
import { count, shortId } from '../inspect/drawing/terminal-formatting.js'
import type { FaultsData } from '../inspect/faults/merge-fault-reports.js'
import { encoded, Fold, PageLink } from './values.js'

/** The most nodes that are listed by name, and the most suspicions that are shown unfolded. */
const MAX_LISTED = 9

/** The card of faults, with links to the views of each batch and to each proof. */
export function FaultsCard({ faults }: { faults: FaultsData }) {
  const { evidence, suspicion, asked: queried, silent: unresponsive, advice, evicted = [] } = faults
  const proved = evidence.map(({ signers, kind, reason, batchIds, since, heldBy, file }) => [
    <Badge tone="bad">
      signer {signerRanges(signers)}
      {signers.every((signer) => evicted.includes(signer)) && ' (evicted)'}
    </Badge>,
    <>
      <strong>{kind}</strong>: {reason}
    </>,
    <BatchLinks of={batchIds} />,
    <time>{timeText(since)}</time>,
    nodeListText(heldBy),
    <PageLink to={`/evidence/${encoded(file)}`}>{file}</PageLink>,
  ])
  const suspected = (
    <Table
      class="stacked"
      head={['who', 'reason', 'batches', 'times', 'since', 'last', 'seen by', 'what to do']}
      rows={suspicion.map((one) => [
        <Badge tone="warn">signer {one.signer}</Badge>,
        one.reason,
        <BatchLinks of={one.batchIds.slice(0, 2)} />,
        one.count,
        <time>{timeText(one.since)}</time>,
        <time>{timeText(one.last)}</time>,
        `${nodeListText(one.observers)}${one.isShared ? '' : ' (too few to rule out a false report)'}`,
        one.advice,
      ])}
    />
  )
  const suspects = signerRanges(suspicion.map(({ signer }) => signer))
  const nodes = `Queried: ${nodeListText(queried)}. Unresponsive: ${nodeListText(unresponsive)}.`
  return (
    <Card id="faults" title="Faults" aside={<small>{nodes}</small>}>
      <div class="row">
        <Badge tone={proved.length > 0 ? 'bad' : 'good'}>
          Proved: {proved.length > 0 ? count(proved.length, 'proof') : 'nothing'}
        </Badge>
        <Badge tone={suspects ? 'warn' : 'good'}>Suspected: {suspects ? `signer ${suspects}` : 'nobody'}</Badge>
      </div>
      {proved.length > 0 && (
        <>
          <Table class="stacked" head={['who', 'what', 'batches', 'since', 'held by', 'file']} rows={proved} />
          <small>Each proof was verified using only the manifest. {advice}</small>
        </>
      )}
      {suspects && <p>Suspicions have no proof, and the nodes that report them may be Byzantine.</p>}
      {suspicion.length > MAX_LISTED ? (
        <Fold title={`${suspicion.length} suspicions`}>{suspected}</Fold>
      ) : (
        suspicion.length > 0 && suspected
      )}
    </Card>
  )
}

function BatchLinks({ of }: { of: readonly string[] }) {
  return (
    <code>
      {of.flatMap((id, i) => [i > 0 && ', ', <PageLink to={`/batch/${encoded(id)}`}>{shortId(id)}</PageLink>])}
    </code>
  )
}

/** Lists node names, or gives only their count if there are many. */
function nodeListText(names: readonly string[]): string {
  return names.length > MAX_LISTED ? count(names.length, 'node') : names.join(', ') || 'nobody'
}
