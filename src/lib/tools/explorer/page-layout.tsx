/** The layout that all explorer pages share: content security policy, header and search box. */
import { createHash } from 'node:crypto'
import type { ComponentChildren } from 'preact'
import { Card, Header } from '../../inspect/style/components.js'
import { renderDocument } from '../../inspect/style/render-document.js'
import { LIVE_SCRIPT } from './browser-script.js'
import { PAGE_STYLE } from './page-style.js'

const SCRIPT_DIGEST = createHash('sha256').update(LIVE_SCRIPT).digest('base64')

/**
 * The content security policy. It allows only the explorer's own scripts, and requests to this
 * server only.
 */
export const POLICY = `default-src 'none'; style-src 'unsafe-inline'; script-src 'sha256-${SCRIPT_DIGEST}'; worker-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'self'`

const SECTIONS = { Overview: '/', Transactions: '/transactions', Data: '/data', Actions: '/#actions', Play: '/play' }

interface PageSettings {
  cluster: string
  title: string
  section?: keyof typeof SECTIONS
  /** Whether the page refreshes its content. The `actions` below the content stay as they are. */
  isLive: boolean
  actions?: ComponentChildren
}

/** Renders a complete explorer page. */
export function explorerPage({ cluster, title, section, isLive, actions }: PageSettings, content: ComponentChildren) {
  return renderDocument(
    { title: `${title} · ${cluster} · MuSig Paxos`, policy: POLICY, style: PAGE_STYLE, script: LIVE_SCRIPT },
    <>
      <Header home="/">
        <span class="cluster">{cluster}</span>
        <nav>
          {Object.entries(SECTIONS).map(([name, path]) => (
            <a href={path} aria-current={name === section ? 'page' : undefined}>
              {name}
            </a>
          ))}
        </nav>
        <search>
          <form action="/search">
            <input name="q" type="search" aria-label="Search" placeholder="Id, sender, key or signer" maxlength={200} />
            <button type="submit">Search</button>
          </form>
        </search>
      </Header>
      <main>
        <p id="stopped" class="notice bad" role="alert" />
        <div id="content" data-live={isLive || undefined}>
          {content}
        </div>
        {actions}
      </main>
    </>,
  )
}

/** Renders the error page for a request that failed. A live page keeps trying. */
export function errorPage(cluster: string, reason: string, isLive = true): string {
  return explorerPage(
    { cluster, title: 'Not available', isLive },
    <Card class="empty">
      <h1>Not available</h1>
      <p>{reason}</p>
      <p>
        <a href="/">Back to the overview</a>
      </p>
    </Card>,
  )
}
