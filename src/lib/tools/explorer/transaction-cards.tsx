/** The cards about a transaction and its batch, which the explorer's pages and reports share. */

import type { ComponentChildren } from 'preact'
import { useContext } from 'preact/hooks'
import { recordedTimeOf } from '../../base/timed-receipt.js'
import { ARRIVALS_CHECKED, arrivalsFacts, arrivalsTable } from '../../inspect/arrivals/arrival-times-layout.js'
import { drawArrivalLinesSvg } from '../../inspect/arrivals/arrival-times-svg.js'
import { count } from '../../inspect/drawing/terminal-formatting.js'
import { stepSummaryOf } from '../../inspect/manifest/step-summary.js'
import { orderSentences } from '../../inspect/order/order-explanations.js'
import { drawOrderCountsSvg } from '../../inspect/order/order-svg.js'
import {
  displayStatusOf,
  type TransactionData,
  timeOf,
  transactionFacts,
} from '../../inspect/report/format-transaction.js'
import { payloadText, type ReportBatch, type ReportTransaction } from '../../inspect/report/report-data.js'
import { Badge, Card, Diagram, Facts, Preformatted, Table, type Tone } from '../../inspect/style/components.js'
import { drawTimelineSvg } from '../../inspect/timeline/timeline-svg.js'
import { TIMER_PREFIX } from '../../protocol/machines/timers.js'
import { nearest, OrderView, SignatureView, TreeView, Verification } from './batch-views.js'
import { ageText, dateText, encoded, Fields, Fold, Id, IsReport, keyPath, PageLink, Sentences } from './values.js'

/** The maximum number of characters of a payload or result that are shown. */
const MAX_CHARACTERS = 2000

const STATUSES = new Map<string, [Tone, string]>([
  ['executed', ['good', 'Succeeded']],
  ['failed', ['bad', 'Failed']],
  ['rejected', ['bad', 'Rejected']],
  ['committed', ['info', 'Committed']],
])

/** Returns the name of the timer that a transaction fires, if it is a firing. */
function timerOf({ client, json, keys }: TransactionData): string | undefined {
  const name: unknown = Object(json)['musig:timer']
  if (client !== null || typeof name !== 'string') return undefined
  return Array.isArray(keys) && keys.includes(TIMER_PREFIX + name) ? name : undefined
}

/** A successful firing has the same receipt whether its handler has taken effect or not. */
function firingStatusOf(data: TransactionData): { tone: Tone; word: string; meaning: string } | undefined {
  if (!data.receipt?.ok) return undefined
  if (data.onlySetTimerAgain === true)
    return { tone: 'faint', word: 'Set again', meaning: 'The timer only set itself again, and changed nothing else.' }
  if (data.onlySetTimerAgain === false || timerOf(data) === undefined) return undefined
  return { tone: 'info', word: 'Fired', meaning: 'The node no longer knows whether the timer only set itself again.' }
}

/** Whether the library only returned the result of an earlier operation with the same id. */
function isRepeat({ json, receipt }: TransactionData): boolean {
  return receipt?.ok === true && recordedTimeOf(json, receipt) !== undefined && Object(receipt.result).isRepeat === true
}

/** Whether a transaction succeeded. */
export function Status({ of }: { of: TransactionData }) {
  const firing = firingStatusOf(of)
  if (firing) return <Badge tone={firing.tone}>{firing.word}</Badge>
  if (isRepeat(of)) return <Badge tone="faint">Repeat</Badge>
  const [tone, word] = STATUSES.get(displayStatusOf(of)) ?? ['info', 'Pending']
  return <Badge tone={tone}>{word}</Badge>
}

/**
 * The sender's account or else its public key, which links to the key's transactions, after two colours
 * derived from the key. With `copy`, the key also follows an account.
 */
export function Sender({ of, copy }: { of: TransactionData; copy?: string }) {
  const { client, account } = of
  if (timerOf(of) !== undefined) return <small>timer</small>
  if (typeof client !== 'string') return <small>{client === null ? 'unsigned' : 'not known'}</small>
  const [left, right] = [0, 2].map(
    (at) => `hsl(${Math.round(Number.parseInt(client.slice(at, at + 2), 16) * 1.4)} 65% 55%)`,
  )
  return (
    <span class="sender">
      <svg viewBox="0 0 1 1" aria-hidden="true">
        <path d="M0 0H1V1H0Z" fill={left} />
        <path d="M1 0V1H0Z" fill={right} />
      </svg>
      {account && (
        <a href={`/transactions?sender=${encoded(client)}`} title={account}>
          {account}
        </a>
      )}
      {account && copy && ' '}
      {(!account || copy) && <Id id={client} under="/transactions?sender=" copy={copy} />}
    </span>
  )
}

/** A summary of the payload. */
export function Operation({ of }: { of: TransactionData }) {
  const { keys, payload, json = stepSummaryOf(keys, payload) } = of
  if (json === undefined && !payload) return <small>{payload === '' ? 'empty' : 'not shown'}</small>
  return <Fields value={json === undefined ? payloadText(payload ?? '') : json} />
}

/** Who sent a transaction, when, and with which result. `proof` follows the result. */
export function ResultCard({ one: { data, content }, proof }: { one: ReportTransaction; proof?: ComponentChildren }) {
  const facts = Object.fromEntries(transactionFacts(data))
  const firing = firingStatusOf(data)
  const [time, isReport] = [timeOf(data), useContext(IsReport)]
  const keys = (content?.deps ?? Object.keys(data.position)).map((key) => (
    <span>
      <PageLink to={keyPath(key)}>{key}</PageLink>{' '}
      {Object.hasOwn(data.position, key) && <small>at position {data.position[key]}</small>}
    </span>
  ))
  return (
    <Card class="result">
      <Facts
        of={{
          status: (
            <>
              <Status of={data} /> <small>{facts['status']}</small>
            </>
          ),
          time:
            time === undefined ? (
              <small>not known</small>
            ) : (
              <>
                {dateText(time)} {!isReport && <small class="age">{ageText(time)}</small>}
              </>
            ),
          // A report is meant to be shared, and promises to contain no keys.
          sender: !isReport && <Sender of={data} copy="sender’s key" />,
          operation: <Operation of={data} />,
          result:
            data.receipt?.ok &&
            (firing && data.receipt.result === null ? (
              firing.meaning
            ) : (
              <Fields value={data.receipt.result ?? 'done'} />
            )),
          reason: facts['reason'] && <span class="lines">{facts['reason']}</span>,
          proof,
          keys: keys.length === 0 ? <small>none</small> : <span class="fields">{keys}</span>,
        }}
      />
    </Card>
  )
}

/** Explains a transaction's position. With fair order, a diagram shows the arrival times. */
export function PositionCard({ one, children }: { one: ReportTransaction; children?: ComponentChildren }) {
  const { data, arrivals } = one
  return (
    <Card title={data.status === 'executed' ? 'Why it has this position' : 'Why it is not executed'}>
      <Why of={one} />
      {arrivals && <Arrivals times={arrivals} />}
      {children}
    </Card>
  )
}

/** What `tx why` says about a transaction. */
export function Why({ of: { why } }: { of: ReportTransaction }) {
  return (
    <>
      <p>{why.sentence}</p>
      <Sentences of={why.details.map((detail) => detail.replace(/\b([0-9a-f]{8})[0-9a-f]{56}\b/g, '$1'))} />
    </>
  )
}

function Arrivals({ times }: { times: NonNullable<ReportTransaction['arrivals']> }) {
  const { head, rows } = arrivalsTable(times)
  const neighbours = (['before', 'after'] as const).flatMap((side) => {
    const txId = times[side]?.txId
    return txId === undefined ? [] : [' ', <Id id={txId} under="/tx/" />, ` ${side} it.`]
  })
  return (
    <Figure title="Arrival: when each signer received the transaction">
      <Diagram svg={drawArrivalLinesSvg(times)} />
      {neighbours.length > 0 && <p>Its neighbours:{neighbours}</p>}
      <Sentences of={arrivalsFacts(times)} />
      <small>{ARRIVALS_CHECKED}</small>
      <Fold title="Exact times; * completed a majority">
        <Table head={head} rows={rows.map((row) => row.map((text) => text.replaceAll(' ', '\u00a0')))} />
      </Fold>
    </Figure>
  )
}

/** The diagram of a batch's order among its neighbours, or the reason why there is none. */
export function OrderFigure({ batch: { pictures } }: { batch: ReportBatch }) {
  if (typeof pictures === 'string') return <p>{pictures}</p>
  return (
    <Figure title="Order: why the batch has this position">
      <OrderView of={pictures.order} />
    </Figure>
  )
}

function Figure({ title, children }: { title: string; children?: ComponentChildren }) {
  return (
    <figure class="stack">
      <figcaption>
        <h3>{title}</h3>
      </figcaption>
      {children}
    </figure>
  )
}

/** The folded details of a transaction: how it was decided, and its whole payload and result. */
export function TransactionDetails({ one, certificate }: { one: ReportTransaction; certificate?: ComponentChildren }) {
  const { data, content } = one
  const { position, decided, latency } = Object.fromEntries(transactionFacts(data))
  const batch = data.batchId && <Id id={data.batchId} under="/tx/" copy="batch id" />
  const result = data.receipt?.ok ? JSON.stringify(data.receipt.result ?? null, null, 2) : undefined
  return (
    <>
      <Fold title="Decision and certificate">
        <Facts of={{ transaction: <code>{data.txId}</code>, batch, position, decided, latency, certificate }} />
      </Fold>
      <Fold title="Raw payload and result">
        {content ? (
          <Raw text={content.payload} name={`${count(content.payloadBytes, 'byte')} of payload`} />
        ) : (
          <p>The payload is not available.</p>
        )}
        {result && <Raw text={result} name="The result" />}
      </Fold>
    </>
  )
}

function Raw({ text, name }: { text: string; name: string }) {
  const more = text.length - MAX_CHARACTERS
  return (
    <div>
      <small>{more > 0 ? `${name}; ${more} more characters are not shown` : name}</small>
      <Preformatted>{text.slice(0, MAX_CHARACTERS)}</Preformatted>
    </div>
  )
}

/** The folded diagrams of a batch. A report also folds the tree and the signatures. */
export function BatchDetails({ batch: { pictures } }: { batch: ReportBatch }) {
  const isReport = useContext(IsReport)
  if (typeof pictures === 'string') return null
  const { tree, order, signatures, timeline } = pictures
  return (
    <>
      <Fold title="Votes and pairs">
        <Sentences of={orderSentences(order)} />
        <Diagram svg={drawOrderCountsSvg(nearest(order))} />
      </Fold>
      {isReport && (
        <>
          <Fold title="Tree: how the batch and its votes were forwarded">
            <TreeView of={tree} />
          </Fold>
          <Fold title="Signatures: who signed what">
            <SignatureView of={signatures} />
            <Verification of={signatures} />
          </Fold>
        </>
      )}
      <Fold title="Timeline: the phases at each signer">
        <Diagram svg={drawTimelineSvg(timeline)} />
      </Fold>
    </>
  )
}
