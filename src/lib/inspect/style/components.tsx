/**
 * The components that the explorer, the Play page and reports share. They have no state, so they
 * render alike on the server and in a browser. A button is a plain `<button>`, optionally with the
 * classes `primary` and `danger` of `style-sheet.ts`.
 */
import type { ComponentChildren } from 'preact'

/** The meaning of a colour. */
export type Tone = 'good' | 'warn' | 'bad' | 'info' | 'faint'

type Children = { children?: ComponentChildren }

/** The outlines of the icons. Each tone has one, so that tones differ without colour too. */
const ICONS = {
  good: 'M3 8.5l3.5 3.5L13 4.5',
  warn: 'M8 3v6M8 12.5v.1',
  bad: 'M4 4l8 8M12 4l-8 8',
  info: 'M8 7v6M8 3.5v.1',
  faint: 'M4 8h8',
  copy: 'M6 6h8v8H6zM10 3V2H2v8h1',
}

/** A decorative icon in the size and colour of the surrounding text. */
export function Icon({ name }: { name: keyof typeof ICONS }) {
  return (
    <svg class="icon" viewBox="0 0 16 16" aria-hidden="true">
      <path d={ICONS[name]} />
    </svg>
  )
}

/** The bar at the top of a page: the product's name, which links to `home`, and the children. */
export function Header({ home, children }: { home?: string | undefined } & Children) {
  const brand = (
    <span class="brand">
      <svg width="24" height="24" viewBox="0 0 24 24" aria-hidden="true">
        <path d="M12 3.5L17.6 20.5L3 10H21L6.4 20.5Z" fill="none" />
        <path d="M12 3.5h0M21 10h0M17.6 20.5h0M6.4 20.5h0M3 10h0" stroke-width="5.5" stroke-linecap="round" />
      </svg>
      MuSig Paxos
    </span>
  )
  return (
    <header class="top">
      <div>
        {home === undefined ? brand : <a href={home}>{brand}</a>}
        {children}
      </div>
    </header>
  )
}

/** A titled part of a page. `aside` stands at the right end of the title's line. */
export function Card(
  props: { title?: ComponentChildren; aside?: ComponentChildren; id?: string; class?: string } & Children,
) {
  return (
    <section id={props.id} class={`card stack ${props.class ?? ''}`.trim()}>
      {props.title !== undefined && (
        <div class="row">
          <h2>{props.title}</h2>
          {props.aside}
        </div>
      )}
      {props.children}
    </section>
  )
}

/** A short status with the icon of its tone, or a neutral label if there is no tone. */
export function Badge({ tone, children }: { tone?: Tone } & Children) {
  return (
    <span class={`badge ${tone ?? 'faint'}`}>
      {tone && <Icon name={tone} />}
      {children}
    </span>
  )
}

/** A message on a tinted background. */
export function Notice({ tone, children }: { tone: Tone } & Children) {
  return <p class={`notice ${tone}`}>{children}</p>
}

/**
 * The first characters of an id, as a link if there is an `href`. With `copy`, which names the id
 * for screen readers, a button follows; the page's script copies its `data-copy` attribute.
 */
export function ShortId({ id, href, copy }: { id: string; href?: string | undefined; copy?: string | undefined }) {
  const short = <code title={id}>{id.slice(0, 8)}</code>
  return (
    <span class="id">
      {href === undefined ? short : <a href={href}>{short}</a>}
      {copy && (
        <button type="button" data-copy={id} aria-label={`Copy the ${copy}`} title={`Copy the ${copy}`}>
          <Icon name="copy" />
        </button>
      )}
    </span>
  )
}

/** Labelled values. A value that is undefined, null or false is left out with its label. */
export function Facts({ of }: { of: Readonly<Record<string, ComponentChildren>> }) {
  const known = Object.entries(of).filter(([, value]) => (value ?? false) !== false)
  return <dl class="facts">{known.flatMap(([label, value]) => [<dt>{label}</dt>, <dd>{value}</dd>])}</dl>
}

/**
 * A table that scrolls sideways if it is too wide. With the class `stacked`, each row becomes a
 * list on a narrow screen. A null cell shows a dash.
 */
export function Table(props: {
  head: readonly string[]
  rows: readonly (readonly ComponentChildren[])[]
  class?: string
}) {
  const { head, rows } = props
  return (
    <div class={`wide ${props.class ?? ''}`.trim()} {...SCROLLS}>
      <table>
        <thead>
          <tr>
            {head.map((name) => (
              <th scope="col">{name}</th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((cells) => (
            <tr>
              {cells.map((cell, column) => (
                <td data-of={head[column]}>{cell ?? '–'}</td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  )
}

/** Text whose line breaks are kept, such as a payload. */
export function Preformatted({ children }: Children) {
  return <pre {...SCROLLS}>{children}</pre>
}

/** A diagram of `inspect/`, whose drawing functions have already escaped its text. */
export function Diagram({ svg }: { svg: string }) {
  return <div class="wide" {...SCROLLS} dangerouslySetInnerHTML={{ __html: svg }} />
}

/** The attributes of an element that may scroll: the keyboard must be able to reach it. */
const SCROLLS = { tabindex: 0 }
