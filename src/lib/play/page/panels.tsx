/** What happened, how far each batch is, who has which order, and whether all invariants hold. */
import { signerRanges } from '../../inspect/signature-shape.js'
import { OUTLINES } from '../../inspect/svg.js'
import { MARKS } from '../marks.js'
import type { BatchLook, Picture } from '../picture.js'
import type { Playback } from './playback.js'

/** The lines that are shown; earlier ones can be reached by going back. */
const LINES = 12

export function Happenings({ picture, isQuiet }: { picture: Picture; isQuiet: boolean }) {
  const lines = picture.lines.slice(-LINES)
  return (
    <section aria-labelledby="happened">
      <h2 id="happened">What happens</h2>
      <div role="log">
        <ol class="lines">
          {lines.map(({ atMs, phase, text }, i) => (
            <li key={picture.lines.length - lines.length + i} class={i === lines.length - 1 ? 'last' : ''}>
              <span class="faint">{atMs.toFixed(0)} ms</span> {phase && <b class="phase">{phase}</b>} {text}
            </li>
          ))}
        </ol>
      </div>
      {lines.length === 0 && <p class="faint">Nothing yet.</p>}
      {isQuiet && lines.length > 0 && <p class="faint">Quiet: nobody has anything more to say.</p>}
    </section>
  )
}

export function Batches({ playback, picture }: { playback: Playback; picture: Picture }) {
  if (picture.batches.length === 0) return null
  return (
    <section aria-labelledby="batches">
      <h2 id="batches">Transactions</h2>
      <ul class="batches">
        {picture.batches.map((batch) => (
          <li key={batch.id}>
            <button
              type="button"
              aria-pressed={batch.id === picture.meant}
              onClick={() => playback.select({ batchId: batch.id })}
            >
              <b>{batch.name}</b> {batch.keys.join(', ')}
            </button>{' '}
            {stateOf(batch, picture)}
            <Count of={picture.n} quorum={picture.quorum} value={batch.voted} what="voted" />
            {batch.accepted > 0 && (
              <Count of={picture.n} quorum={picture.quorum} value={batch.accepted} what="accepted" />
            )}
          </li>
        ))}
      </ul>
    </section>
  )
}

function stateOf({ executed, isRepeated, decided, phase, ballot }: BatchLook, { n }: Picture): string {
  if (executed > 0) return `${isRepeated ? 'passed over' : 'carried out'} by ${executed} of ${n}`
  if (decided !== null) return 'decided'
  return ballot > 0 ? `phase ${phase}, ballot ${ballot}` : `phase ${phase}`
}

/** How many signers did something, and how many are a quorum. */
function Count({ value, of, quorum, what }: { value: number; of: number; quorum: number; what: string }) {
  return (
    <div class={`count${value >= quorum ? ' enough' : ''}`}>
      <div class="bar" aria-hidden="true">
        <i style={{ width: `${(100 * value) / of}%` }} />
        <s style={{ left: `${(100 * quorum) / of}%` }} />
      </div>
      <span>
        {value} of {of} {what} · quorum {quorum}
        {value >= quorum ? ' ✓' : ''}
      </span>
    </div>
  )
}

export function Checks({ picture }: { picture: Picture }) {
  return (
    <section aria-labelledby="checks">
      <h2 id="checks">What must always hold</h2>
      <ul class="checks">
        {picture.checks.map(({ name, broken }) => (
          <li key={name} class={broken.length > 0 ? 'broken' : ''}>
            <b>{broken.length > 0 ? '✗' : '✓'}</b> {name}
            {broken.length > 0 && (
              <>
                : <strong>broken</strong>. {broken[0]}
                {broken.length > 1 && ` (and ${broken.length - 1} more)`}
              </>
            )}
          </li>
        ))}
      </ul>
    </section>
  )
}

export function Logs({ picture }: { picture: Picture }) {
  const { order } = picture
  if (order.batches.length === 0) return null
  return (
    <section aria-labelledby="logs">
      <h2 id="logs">The order</h2>
      <ul class="logs">
        {picture.logs.map(({ signers, logs }) => (
          <li key={signers[0]}>
            <span class="faint">
              {signers.length === 1 ? 'signer' : 'signers'} {signerRanges(signers)}
            </span>
            {logs.length === 0 && ' nothing yet'}
            {logs.map(({ key, batches }) => (
              <div key={key}>
                {key}: <b>{batches.join(' → ')}</b>
              </div>
            ))}
          </li>
        ))}
      </ul>
      <details>
        <summary>Certificates and digests</summary>
        <p class="faint">
          As signer {order.signer} holds them. <code>musig sim run --json</code> gives the same for the same run.
        </p>
        <table>
          <thead>
            <tr>
              <th scope="col">transaction</th>
              <th scope="col">decided</th>
              <th scope="col">batch</th>
              <th scope="col">certificate</th>
            </tr>
          </thead>
          <tbody>
            {order.batches.map(({ batchId, decided, ballot, certificate }, i) => (
              <tr key={batchId}>
                <td>
                  <b>{order.names[i]}</b>
                </td>
                <td>{decided === 'fast' ? 'by its votes' : `in ballot ${ballot}`}</td>
                <td class="digest" data-of="batch">
                  {batchId}
                </td>
                <td class="digest" data-of="certificate">
                  {certificate}
                </td>
              </tr>
            ))}
          </tbody>
        </table>
        <dl>
          <dt>order</dt>
          <dd class="digest" data-digest="order">
            {order.orderDigest}
          </dd>
          <dt>state</dt>
          <dd class="digest" data-digest="machine">
            {order.machineDigest}
          </dd>
        </dl>
      </details>
    </section>
  )
}

/** The drawing of this many signers can be made to fit; larger ones scroll, to be legible. */
const SHRUNK = 7

/** The drawing of the order; its markup is made by `inspect/`, which escapes all text. */
export function Why({ playback, picture }: { playback: Playback; picture: Picture }) {
  if (picture.batches.length === 0) return null
  return (
    <details
      open={playback.look.why === true}
      onToggle={({ currentTarget }) => {
        if (currentTarget.open !== (playback.look.why === true)) playback.select({ why: currentTarget.open })
      }}
    >
      <summary>Why this order</summary>
      {picture.why === null ? (
        <p class="faint">Nothing is decided yet.</p>
      ) : (
        <div class={picture.n > SHRUNK ? 'unshrunk' : ''} dangerouslySetInnerHTML={{ __html: picture.why }} />
      )}
    </details>
  )
}

/** A shape in the colour that it has in the drawing. */
function looks(style: 'filled' | 'hollow' | 'strokes', colour: string) {
  return style === 'filled' ? { fill: colour } : { fill: 'none', stroke: colour, strokeWidth: 0.45 }
}

/** What the shapes mean. */
export function Legend() {
  return (
    <details class="legend">
      <summary>What the shapes mean</summary>
      <ul>
        {MARKS.map(({ name, phase, shape, tone }) => {
          const [style, outline] = OUTLINES[shape]
          return (
            <li key={name}>
              <svg
                viewBox="-1.5 -1.5 3 3"
                width="16"
                height="16"
                aria-hidden="true"
                style={looks(style, `var(--${tone})`)}
              >
                {outline === '' ? <circle r="1" /> : <path d={outline} />}
              </svg>
              {name} {phase && <span class="faint">({phase})</span>}
            </li>
          )
        })}
        <li>A signer fills up: it has the transaction, has voted, has accepted, has carried it out.</li>
        <li>
          <b>×</b> is down · <b>≠</b> lies · <b>!</b> is proved to have lied
        </li>
      </ul>
    </details>
  )
}
