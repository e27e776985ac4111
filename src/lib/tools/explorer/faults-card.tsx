/** Shows the proven and suspected faults, on the explorer's pages and in reports. */
import { useContext } from 'preact/hooks'
import { timeText } from '../../base/time.js'
import { faultsVerdict, plainReason } from '../../inspect/batch/verdict.js'
import { signersText } from '../../inspect/drawing/signer-numbers.js'
import { count, shortId } from '../../inspect/drawing/terminal-formatting.js'
import { coverageTexts } from '../../inspect/faults/describe-coverage.js'
import { costText } from '../../inspect/faults/describe-disruption.js'
import {
  DISPUTED_TEXT,
  dismissalText,
  fewNodes,
  proofsByKind,
  reportsByWeight,
  summarizeReasons,
  uncheckedTexts,
} from '../../inspect/faults/fault-summary.js'
import type { FaultsData, ProvedFault } from '../../inspect/faults/merge-fault-reports.js'
import { THIS_COMMAND } from '../../inspect/faults/observations.js'
import type { SuspectedFault } from '../../inspect/faults/weigh-suspicions.js'
import { Badge, Card, Table } from '../../inspect/style/components.js'
import { Verdict } from './batch-views.js'
import { encoded, Fold, IsReport, PageLink } from './values.js'

/**
 * The card of faults: one row for each kind, and every proof and report in a fold. The faults of one
 * signer get no verdict, because it would clear the other signers too.
 */
export function FaultsCard({ faults, isOfOneSigner = false }: { faults: FaultsData; isOfOneSigner?: boolean }) {
  const { evidence, suspicion, asked: queried, silent: unresponsive, advice, evicted = [] } = faults
  const self = useContext(IsReport) ? 'this report' : 'the explorer'
  const withObserver = (one: SuspectedFault): SuspectedFault => ({
    ...one,
    observers: one.observers.map((name) => (name === THIS_COMMAND ? self : name)),
  })
  const { suspected, disputed, dismissed, expired } = reportsByWeight(suspicion.map(withObserver))
  const suspects = suspected.map(({ signer }) => signer)
  // The first proof of each kind against each signer.
  const first = proofsByKind(evidence).flatMap((group) =>
    group.filter((proof) => proof === group.find(({ signers }) => String(signers) === String(proof.signers))),
  )
  const costs = faults.disruption?.costs ?? []
  const further = evidence.filter((proof) => !first.includes(proof))
  const nodes = `Queried: ${fewNodes(queried) || 'nobody'}. Unresponsive: ${fewNodes(unresponsive) || 'nobody'}.`
  const verdict = faultsVerdict(faults)
  // A tick would otherwise also clear the signers that were not examined.
  const clean = verdict.some(({ tone }) => tone === 'good') ? 'good' : 'faint'
  return (
    <Card id="faults" title="Faults" aside={<small>{nodes}</small>}>
      {!isOfOneSigner && <Verdict of={verdict} />}
      <div class="row">
        <Badge tone={evidence.length > 0 ? 'bad' : clean}>
          Proved: {evidence.length > 0 ? count(evidence.length, 'proof') : 'nothing'}
        </Badge>
        <Badge tone={suspects.length > 0 ? 'warn' : clean}>
          Suspected: {suspects.length > 0 ? signersText(suspects) : 'nobody'}
        </Badge>
      </div>
      {evidence.length > 0 && (
        <>
          <Proofs of={first} evicted={evicted} />
          <small>Each proof was verified using only the manifest. {advice}</small>
        </>
      )}
      {suspected.length > 0 && (
        <>
          <p>Suspicions have no proof, and the nodes that report them may be Byzantine.</p>
          <Reasons of={suspected} />
        </>
      )}
      {disputed.length > 0 && (
        <>
          <p>{`Disputed: ${DISPUTED_TEXT}.`}</p>
          <Reasons of={disputed} />
        </>
      )}
      {uncheckedTexts(faults).map((text) => (
        <p>{text}</p>
      ))}
      {dismissed.length > 0 && (
        <p class="faint">{`${count(dismissed.length, 'report')} dismissed: ${dismissalText(faults)}.`}</p>
      )}
      {!isOfOneSigner && faults.coverage && <small>{coverageTexts(faults).join(' ')}</small>}
      {further.length > 0 && (
        <Fold title={count(further.length, 'more proof')}>
          <Proofs of={further} evicted={evicted} />
        </Fold>
      )}
      {suspicion.length > 0 && (
        <Fold title="Every report, with advice">
          <Reports of={[...suspected, ...disputed, ...dismissed, ...expired]} />
        </Fold>
      )}
      {costs.length > 0 && (
        <Fold title="Cost of each signer’s batches">
          <Table head={['who', 'cost']} rows={costs.map((cost) => [`signer ${cost.signer}`, costText(cost)])} />
        </Fold>
      )}
    </Card>
  )
}

function Proofs({ of, evicted }: { of: readonly ProvedFault[]; evicted: readonly number[] }) {
  const rows = of.map(({ signers, kind, reason, batchIds, since, heldBy, file }) => [
    <Badge tone="bad">
      {signersText(signers)}
      {signers.every((signer) => evicted.includes(signer)) && ' (evicted)'}
    </Badge>,
    <>
      <strong>{kind}</strong>: {reason}
    </>,
    <BatchLinks of={batchIds} />,
    <time>{timeText(since)}</time>,
    fewNodes(heldBy),
    <PageLink to={`/evidence/${encoded(file)}`}>{file}</PageLink>,
  ])
  return <Table class="stacked" head={['who', 'what', 'batches', 'since', 'held by', 'file']} rows={rows} />
}

function Reasons({ of }: { of: readonly SuspectedFault[] }) {
  const { listed, omitted } = summarizeReasons(of)
  const rows = listed.map(({ who, reason, times, seenBy, reports }) => [
    <Badge tone="warn">{who}</Badge>,
    reason,
    <BatchLinks of={reports.flatMap(({ batchIds }) => batchIds).slice(0, 2)} />,
    times,
    seenBy,
  ])
  return (
    <>
      <Table class="stacked" head={['who', 'reason', 'batches', 'how often', 'seen by']} rows={rows} />
      {omitted > 0 && <small>and {count(omitted, 'more reason')}</small>}
    </>
  )
}

function Reports({ of }: { of: readonly SuspectedFault[] }) {
  const rows = of.map((one) => [
    <Badge tone={one.isDismissed ? 'faint' : 'warn'}>signer {one.signer}</Badge>,
    plainReason(one.reason),
    <BatchLinks of={one.batchIds.slice(0, 2)} />,
    one.count,
    <time>{timeText(one.since)}</time>,
    <time>{timeText(one.last)}</time>,
    `${fewNodes(one.observers)}${one.isShared ? '' : ' (too few to rule out a false report)'}`,
    one.isExpired ? 'nothing, because it has expired' : one.isDismissed ? 'nothing' : one.advice,
  ])
  const head = ['who', 'reason', 'batches', 'times', 'since', 'last', 'seen by', 'what to do']
  return <Table class="stacked" head={head} rows={rows} />
}

function BatchLinks({ of }: { of: readonly string[] }) {
  return (
    <code>
      {of.flatMap((id, i) => [i > 0 && ', ', <PageLink to={`/batch/${encoded(id)}`}>{shortId(id)}</PageLink>])}
    </code>
  )
}
