/** The order, signature and tree views of a batch on web pages, and the page that has all three. */
import { useContext } from 'preact/hooks'
import {
  DIAGRAM_LIMITS,
  type OrderData,
  type SignatureData,
  type SignerFindings,
  type TreeData,
} from '../../inspect/batch/diagram-data.js'
import type { BatchDiagrams } from '../../inspect/batch/fetch-diagrams.js'
import { omissionSentences } from '../../inspect/batch/omissions.js'
import { quotesOf, type Sentence, verdictOf } from '../../inspect/batch/verdict.js'
import { type DrawingParts, svgDocument } from '../../inspect/drawing/svg-primitives.js'
import { nearestBatches } from '../../inspect/order/order-layout.js'
import { orderDrawing } from '../../inspect/order/order-svg.js'
import type { ReportBatch } from '../../inspect/report/report-data.js'
import { signatureDrawing } from '../../inspect/signature/signature-svg.js'
import { Card, Diagram, Notice } from '../../inspect/style/components.js'
import { treeDrawing } from '../../inspect/tree/tree-svg.js'
import { explorerPage } from './page-layout.js'
import { Score } from './score.js'
import { TreeOutline } from './tree-outline.js'
import { encoded, Id, IsReport, Sentences } from './values.js'

/** A picture between its verdict and its quotes, which are text, so that they wrap on a phone. */
function View({ of: { verdict = [], score, quotes = [], ...picture } }: { of: DrawingParts }) {
  return (
    <div class="stack">
      <Verdict of={verdict} />
      {score && <Score of={score} />}
      <Diagram svg={svgDocument(picture)} />
      <Quotes of={quotes} />
    </div>
  )
}

/** Keeps the batches that `inspect order` draws, so that they have the same letters. */
export function nearest(order: OrderData): OrderData {
  return nearestBatches(order, DIAGRAM_LIMITS.batchesOnScreen)
}

/** The order view, which is the first of a page. It has the findings and the score. */
export function OrderView({ of }: { of: OrderData }) {
  // The notes say why the batch has its position. Inside the picture, they would not wrap on a phone.
  const { notes = [], ...drawing } = orderDrawing(nearest(of))
  return (
    <>
      <View of={drawing} />
      <small class="lines">{notes.join('\n')}</small>
    </>
  )
}

/** The tree view with its omissions, but without the findings and the score, which the order view has given. */
export function TreeView({ of }: { of: TreeData }) {
  const drawing = treeDrawing(of)
  return (
    <div class="tree">
      <View
        of={{ ...drawing, verdict: drawing.verdict?.slice(-1 - omissionSentences(of).length) ?? [], score: undefined }}
      />
      <TreeOutline of={of} />
    </div>
  )
}

/** The signature view without what the order view has given, or the reason why there is none. */
export function SignatureView({ of }: { of: readonly SignatureData[] }) {
  if (of.length === 0) return <p>The queried node returned no signature for this batch.</p>
  const drawing = signatureDrawing(of)
  return <View of={{ ...drawing, verdict: drawing.verdict?.slice(-1) ?? [], score: undefined, quotes: [] }} />
}

/** The cards of a batch's tree and signatures. */
export function TreeAndSignatureCards({ of: { tree, signatures } }: { of: BatchDiagrams }) {
  return (
    <>
      <Card id="tree" title="Tree: how the batch and its votes were forwarded">
        <TreeView of={tree} />
      </Card>
      <Card id="signatures" title="Signatures: who signed what">
        <SignatureView of={signatures} />
        <Verification of={signatures} />
      </Card>
    </>
  )
}

/** Says who has verified the signatures, or why one is invalid. */
export function Verification({ of }: { of: BatchDiagrams['signatures'] }) {
  const verified = useContext(IsReport) ? 'verified when this report was generated' : 'verified by the explorer'
  const verdicts = of.map(
    ({ phase, valid, reason }) => `${phase}: ${valid ? verified : `invalid: ${reason ?? 'no reason is known'}`}`,
  )
  return <Sentences of={verdicts} />
}

/** The sentences of a verdict. A fault or a suspicion stands out as a notice. */
export function Verdict({ of }: { of: readonly Sentence[] }) {
  return (
    <>
      {of.map(({ tone, text }) =>
        tone === 'bad' || tone === 'warn' ? <Notice tone={tone}>{text}</Notice> : <p>{text}</p>,
      )}
    </>
  )
}

function Quotes({ of }: { of: readonly Sentence[] }) {
  return of.length === 0 ? null : (
    <div>
      {of.map(({ tone, text }) => (
        <div>{tone === 'bad' ? <code>{text}</code> : <strong>{text}</strong>}</div>
      ))}
    </div>
  )
}

/** Renders the page of a batch. `proofs` is shown if the nodes no longer have the batch. */
export function batchPage(
  cluster: string,
  { batchId, pictures, proofs = {} }: ReportBatch & { proofs?: SignerFindings },
): string {
  return explorerPage(
    { cluster, title: 'Batch', isLive: false },
    <>
      <h1 class="title">
        Batch <Id id={batchId} copy="batch id" />
      </h1>
      {typeof pictures === 'string' ? (
        <Card>
          <Verdict of={verdictOf(proofs, pictures)} />
          <Quotes of={quotesOf(proofs)} />
        </Card>
      ) : (
        <>
          <Card id="order" title="Order" aside={<a href={`/tx/${encoded(batchId)}`}>Its transactions</a>}>
            <OrderView of={pictures.order} />
          </Card>
          <TreeAndSignatureCards of={pictures} />
        </>
      )}
    </>,
  )
}
