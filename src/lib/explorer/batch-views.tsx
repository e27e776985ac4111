/** The order, signature and tree views of a batch on web pages, and the page that has all three. */
import { Card, Diagram, Notice } from '../design/components.js'
import type { SignatureData, SignerFindings } from '../inspect/batch/diagram-data.js'
import { quotesOf, type Sentence, verdictOf } from '../inspect/batch/verdict.js'
import { type DrawingParts, svgDocument } from '../inspect/drawing/svg-primitives.js'
import { orderDrawing } from '../inspect/order/order-svg.js'
import type { ReportBatch } from '../inspect/report/report-data.js'
import { signatureDrawing } from '../inspect/signature/signature-svg.js'
import { treeDrawing } from '../inspect/tree/tree-svg.js'
import { explorerPage } from './page-layout.js'
import { encoded, Id } from './values.js'

/** A picture between its verdict and its quotes, which are text, so that they wrap on a phone. */
export function View({ of: { verdict = [], quotes = [], ...picture } }: { of: DrawingParts }) {
  return (
    <div class="stack">
      <Verdict of={verdict} />
      <Diagram svg={svgDocument(picture)} />
      <Quotes of={quotes} />
    </div>
  )
}

/** The signature view, or the reason why there is none. */
export function SignatureView({ of }: { of: readonly SignatureData[] }) {
  return of.length > 0 ? (
    <View of={signatureDrawing(of)} />
  ) : (
    <p>The queried node returned no signature for this batch.</p>
  )
}

function Verdict({ of }: { of: readonly Sentence[] }) {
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
            <View of={orderDrawing(pictures.order)} />
          </Card>
          <Card id="signatures" title="Signatures">
            <SignatureView of={pictures.signatures} />
          </Card>
          <Card id="tree" title="Tree">
            <View of={treeDrawing(pictures.tree)} />
          </Card>
        </>
      )}
    </>,
  )
}
