/**
 * The status panels of the play page: the event log, the progress of each batch, the tallies, the
 * invariant checks, the digests and the order diagram.
 */
import { Badge, Card, Diagram, Facts, Icon, Table } from '../../../inspect/style/components.js'
import { toneOf } from '../message-styles.js'
import type { BatchViewModel, ViewModel } from '../view-model.js'
import type { Playback } from './playback.js'

type Props = { viewModel: ViewModel }

/** The number of log lines that are shown. The user can rewind the run to see earlier lines. */
const LINES = 12

/** The name of a transaction or batch, in its colour. */
export function Chip({ name, isLight = false }: { name: string; isLight?: boolean }) {
  return (
    <span class={isLight ? 'chip light' : 'chip'} style={{ '--tone': `var(--${toneOf(name)})` }}>
      {name}
    </span>
  )
}

export function EventLog({ viewModel: { lines }, isQuiet }: Props & { isQuiet: boolean }) {
  const latest = [...lines.entries()].slice(-LINES).reverse()
  return (
    <Card
      id="events"
      title="Events"
      aside={<small>{isQuiet ? 'Idle: no messages' : lines.length === 0 ? 'Nothing yet' : 'Newest first'}</small>}
    >
      <div role="log" class="stack">
        {latest.map(([i, { atMs, phase, text }]) => (
          <p key={i}>
            <small>
              {atMs.toFixed(0)} ms{phase && (phase === 'lock' ? ' · lock round' : ` · phase ${phase}`)}
            </small>
            {text}
          </p>
        ))}
      </div>
    </Card>
  )
}

export function Batches({ playback, viewModel: { batches, meant, n, quorum } }: Props & { playback: Playback }) {
  if (batches.length === 0) return null
  return (
    <Card id="transactions" title="Transactions">
      {batches.map((batch) => {
        const { id, name, keys, arrived, wait, executed, isRepeated, majorityTimes } = batch
        const { count, what } = arrived
        return (
          <button
            type="button"
            key={id}
            class="batch"
            aria-pressed={id === meant}
            onClick={() => playback.select({ batchId: id })}
          >
            <span>
              <Chip name={name} /> {keys.join(', ')}
            </span>
            <Progress batch={batch} />
            <Bar n={n} quorum={quorum} left={[name, count]} />
            <small>
              {count} of {n} {what} arrived
              {executed > 0 && `, ${isRepeated ? 'skipped' : 'executed'} by ${executed} of ${n}`}
              {(wait || majorityTimes) && `. ${[wait, majorityTimes].filter(Boolean).join(' ')}`}
            </small>
          </button>
        )
      })}
    </Card>
  )
}

function Progress({ batch: { decided, phase, ballot } }: { batch: BatchViewModel }) {
  if (decided === null)
    return <Badge>{ballot > 0 ? `Ballot ${ballot}` : phase === 'lock' ? 'Lock round' : `Phase ${phase}`}</Badge>
  return (
    <Badge tone="good">
      Decided {decided === 'fast' ? 'fast' : decided === 0 ? 'in phase 3' : `in ballot ${decided}`}
    </Badge>
  )
}

type Share = readonly [name: string, count: number]

/** A bar of n signers that fills from the left and the right, with a mark at the quorum. */
function Bar({ n, quorum, left, right = ['', 0] }: { n: number; quorum: number; left: Share; right?: Share }) {
  const part = ([name, count]: Share) => ({ width: `${(100 * count) / n}%`, background: `var(--${toneOf(name)})` })
  return (
    <span class="bar" aria-hidden="true" style={{ '--n': n, '--quorum': quorum }}>
      <i style={part(left)} />
      <i style={part(right)} />
    </span>
  )
}

export function Tallies({ viewModel: { tallies, n, quorum, fastQuorum } }: Props) {
  if (tallies.length === 0) return null
  const [enough, threshold] = fastQuorum > quorum ? ['Fast quorum', 'fast quorum'] : ['Quorum', 'quorum']
  return (
    <Card id="votes" title="Votes: which came first?">
      {tallies.map(({ names: [a, b], counts: [most, fewest], verdict, isOverruled }) => (
        <div class="tally">
          <span>
            <Chip name={a} /> <strong>{`${most} : ${fewest}`}</strong> <Chip name={b} />
          </span>
          {isOverruled && <Badge tone="bad">Overruled</Badge>}
          {!isOverruled && verdict === 'quorum' && <Badge tone="good">{enough}</Badge>}
          {!isOverruled && verdict === 'no quorum' && <Badge tone="warn">No {threshold}</Badge>}
          <Bar n={n} quorum={fastQuorum} left={[a, most]} right={[b, fewest]} />
        </div>
      ))}
      <small>Honest signers only. The mark is the {threshold}.</small>
    </Card>
  )
}

export function Checks({ viewModel: { checks } }: Props) {
  const isSafe = checks.every(({ broken }) => broken.length === 0)
  return (
    <Card
      id="safety"
      title="Safety checks"
      aside={<Badge tone={isSafe ? 'good' : 'bad'}>{isSafe ? 'All hold' : 'Violated'}</Badge>}
    >
      <div>
        {checks.map(({ name, broken: [first, ...others] }) => (
          <p key={name} class={first && 'bad'}>
            <span class={first ? 'bad' : 'good'}>
              <Icon name={first ? 'bad' : 'good'} />
            </span>{' '}
            {name}
            {first && `: violated, because ${first}${others.length > 0 ? ` (and ${others.length} more)` : ''}`}
          </p>
        ))}
      </div>
    </Card>
  )
}

export function Digests({ viewModel: { order } }: Props) {
  if (order.batches.length === 0) return null
  const rows = order.batches.map(({ batchId, decided, ballot, certificate }, i) => [
    order.names[i],
    decided === 'fast' ? 'on the fast path' : `in ballot ${ballot}`,
    <code>{batchId}</code>,
    <code>{certificate}</code>,
  ])
  return (
    <details id="digests" class="card">
      <summary>Certificates and digests</summary>
      <div class="stack">
        <p class="faint">
          As recorded by signer {order.signer}. <code>musig sim run --json</code> prints the same values for the same
          run.
        </p>
        <Table class="stacked" head={['Transaction', 'Decided', 'Batch', 'Certificate']} rows={rows} />
        <Facts of={{ order: <code>{order.orderDigest}</code>, state: <code>{order.machineDigest}</code> }} />
      </div>
    </details>
  )
}

export function OrderDiagram({ playback, viewModel: { batches, why } }: Props & { playback: Playback }) {
  if (batches.length === 0) return null
  const isOpen = playback.selection.why === true
  return (
    <details
      id="why"
      class="card"
      open={isOpen}
      onToggle={({ currentTarget }) => currentTarget.open !== isOpen && playback.select({ why: currentTarget.open })}
    >
      <summary>Why this order</summary>
      {why === null ? <p class="faint">Nothing is decided yet.</p> : <Diagram svg={why} />}
    </details>
  )
}
