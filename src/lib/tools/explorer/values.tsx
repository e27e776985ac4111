/** Shows the values that several pages have: links, ids, times, numbers and JSON. */
import { type ComponentChildren, createContext } from 'preact'
import { useContext } from 'preact/hooks'
import { reasonOnOneLine } from '../../base/sanitize-output.js'
import { cut } from '../../base/terminal-width.js'
import { timeText } from '../../base/time.js'
import { ShortId } from '../../inspect/style/components.js'
import { USAGE_FORMATS } from '../../node/process/capacity-limit-warnings.js'

/** Whether the page is a report: a file that is read later, without a server or a script. */
export const IsReport = createContext(false)

/**
 * Encodes one segment of a URL. Lone surrogates, which a Byzantine node may send, are replaced
 * because they cannot be encoded.
 */
export const encoded = (text: string) => encodeURIComponent(text.replace(/\p{Cs}/gu, '\ufffd'))

/** The path of a key's page. A browser would take the keys `.` and `..` for folders. */
export const keyPath = (key: string) => (key === '.' || key === '..' ? `/key?name=${key}` : `/key/${encoded(key)}`)

/** A link to another page of the explorer. A report shows only its text. */
export function PageLink({ to, children }: { to: string; children: ComponentChildren }) {
  return useContext(IsReport) ? <span>{children}</span> : <a href={to}>{children}</a>
}

/** An id that links to the path `under` followed by the id. A report has the whole id as text. */
export function Id({ id, under, copy }: { id: string; under?: string; copy?: string | undefined }) {
  return useContext(IsReport) ? <code>{id}</code> : <ShortId id={id} href={under && under + encoded(id)} copy={copy} />
}

/** Formats a time in Unix milliseconds as `2026-01-31 12:00:00 UTC`. */
export const dateText = (ms: number) => timeText(ms).replace('T', ' ').replace('Z', ' UTC')

/** Formats how long ago a time was. A wrong clock can put a time into the future. */
export function ageText(ms: number): string {
  const seconds = Math.floor((Date.now() - ms) / 1000)
  return seconds < -1 ? `in ${roughDuration(-seconds)}` : `${roughDuration(Math.max(0, seconds))} ago`
}

/** Formats seconds as a whole number of the largest unit that fits. */
export const roughDuration = (seconds: number) => USAGE_FORMATS.seconds(Math.floor(seconds)).replace(/\.\d+/, '')

/** Large figures with their labels. The second part of a figure is printed small. */
export function Stats({ of }: { of: Readonly<Record<string, readonly [ComponentChildren, string?]>> }) {
  return (
    <dl class="stats">
      {Object.entries(of).map(([label, [figure, rest]]) => (
        <div>
          <dt>{label}</dt>
          <dd>
            {figure ?? '–'} {rest && <small>{rest}</small>}
          </dd>
        </div>
      ))}
    </dl>
  )
}

const MAX_FIELDS = 8
const MAX_FIELD_COLUMNS = 48

/**
 * Summarizes a JSON value: the `op` of an object first, then its other fields. Objects are opened
 * to the given `depth`; deeper ones appear as shortened JSON.
 */
export function Fields({ value, depth = 2 }: { value: unknown; depth?: number }) {
  const text = (part: unknown) =>
    cut(typeof part === 'string' ? reasonOnOneLine(part) : JSON.stringify(part ?? null), MAX_FIELD_COLUMNS)
  const isOpened =
    depth > 0 && typeof value === 'object' && !Array.isArray(value) && Object.keys(value ?? {}).length > 0
  if (!isOpened) return <bdi>{text(value)}</bdi>
  const { op, ...rest } = value as Record<string, unknown>
  const fields = Object.entries(rest)
  return (
    <span class="fields">
      {op !== undefined && <b>{text(op)} </b>}
      {fields.slice(0, MAX_FIELDS).map(([name, field]) => (
        <span>
          <small>{text(name)}</small> <Fields value={field} depth={depth - 1} />{' '}
        </span>
      ))}
      {fields.length > MAX_FIELDS && <small>and {fields.length - MAX_FIELDS} more</small>}
    </span>
  )
}

/** A part of a card that opens on a click. */
export function Fold({ title, children }: { title: string; children: ComponentChildren }) {
  return (
    <details class="fold">
      <summary>{title}</summary>
      {children}
    </details>
  )
}

/** A list of sentences; nothing if there are none. */
export function Sentences({ of }: { of: readonly string[] }) {
  return of.length === 0 ? null : (
    <ul>
      {of.map((sentence) => (
        <li>{sentence}</li>
      ))}
    </ul>
  )
}
