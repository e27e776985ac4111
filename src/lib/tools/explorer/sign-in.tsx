/**
 * Keeps the other users of this machine out of the explorer. The address that `musig explorer` prints
 * has a secret in its fragment, which browsers never send. A request without it gets the sign-in page,
 * whose script exchanges the secret for a cookie, so that links, downloads and further tabs work.
 * The cookie is valid below a random path (`base-path.ts`), to which the script redirects every other
 * address of the explorer. It keeps that path and the secret, which actions need, in the local storage,
 * which all tabs share and other ports cannot read.
 */
import { createHash, randomBytes } from 'node:crypto'
import type { IncomingMessage } from 'node:http'
import { Card } from '../../inspect/style/components.js'
import { renderDocument } from '../../inspect/style/render-document.js'
import { TokenCheck, tokenOf } from '../../node/api/access/authentication.js'
import { HttpError } from '../../node/api/request-validation.js'
import { BASE_PATTERN, newBasePath } from './base-path.js'
import { PAGE_STYLE } from './page-style.js'

export const SIGN_IN_PATH = '/sign-in'
const COOKIE = 'musig-explorer'

/** Pasting the address into a tab that shows this page changes only the fragment. */
const SCRIPT = `
const signIn = async () => {
  const secret = /^#secret=(.*)/.exec(location.hash)?.[1]
  if (secret !== undefined) {
    const response = await fetch('${SIGN_IN_PATH}', { method: 'POST', headers: { authorization: 'Bearer ' + secret } })
    if (response.ok) Object.assign(localStorage, { base: await response.text(), secret })
  }
  const base = localStorage.getItem('base')
  // Without this check, a browser that refuses the cookie would reload for ever.
  if (base === null || !(await fetch(base + '${SIGN_IN_PATH}')).ok) return
  const hash = secret === undefined ? location.hash : ''
  location.replace(base + location.pathname.replace(${BASE_PATTERN}, '') + location.search + hash)
}
addEventListener('hashchange', signIn)
signIn()
`
const SCRIPT_DIGEST = createHash('sha256').update(SCRIPT).digest('base64')
export const SIGN_IN_POLICY = `default-src 'none'; style-src 'unsafe-inline'; script-src 'sha256-${SCRIPT_DIGEST}'; connect-src 'self'; base-uri 'none'`

export function signInPage(): string {
  return renderDocument(
    { title: 'Sign in · MuSig Paxos', policy: SIGN_IN_POLICY, style: PAGE_STYLE, script: SCRIPT },
    <main>
      <div id="content">
        <Card class="empty">
          <h1>Sign in</h1>
          <p>
            Open the address that <code>musig explorer</code> has printed, with the secret at its end, in a browser that
            accepts cookies. The secret changes at each start.
          </p>
        </Card>
      </div>
    </main>,
  )
}

function accepts(check: TokenCheck, request: IncomingMessage, given: string | undefined): boolean {
  return given !== undefined && check.matches(check.digestOf(request, given))
}

export class Visitors {
  readonly secret = randomBytes(24).toString('hex')
  readonly #base = newBasePath()
  /** A browser sends the cookie by itself, so it allows no actions. */
  readonly #cookie = randomBytes(24).toString('hex')
  /** A browser never sends this, so the next server at the port cannot pass its pages off as these. */
  readonly #run = randomBytes(16).toString('hex')
  readonly #secretCheck = new TokenCheck(this.secret)
  readonly #cookieCheck = new TokenCheck(this.#cookie)

  /** Throws an `HttpError` with status 401 unless the request has the secret. */
  checkSecret(request: IncomingMessage): void {
    if (accepts(this.#secretCheck, request, tokenOf(request))) return
    const reason =
      'The secret of the explorer changes at each start. Open the new address that musig explorer has printed.'
    throw new HttpError(401, reason, { 'www-authenticate': 'Bearer' })
  }

  /** `base` is the base path of the request. */
  mayRead(request: IncomingMessage, base: string): boolean {
    const [, cookie] = new RegExp(`(?:^|; )${COOKIE}=(\\w+)`).exec(request.headers.cookie ?? '') ?? []
    const hasCookie = accepts(this.#cookieCheck, request, cookie) && base === this.#base
    return hasCookie || accepts(this.#secretCheck, request, tokenOf(request))
  }

  /** Marks a visitor's page, because an open tab takes over only content that has the mark of its own. */
  mark(html: string, request: IncomingMessage, base: string): string {
    return this.mayRead(request, base) ? html.replace(' id="content"', `$& data-run="${this.#run}"`) : html
  }

  /** Returns the response that gives the browser its cookie and its base path. Throws like `checkSecret`. */
  signIn(request: IncomingMessage): { body: string; headers: Record<string, string> } {
    this.checkSecret(request)
    const cookie = `${COOKIE}=${this.#cookie}; Path=${this.#base}/; HttpOnly; SameSite=Lax`
    return { body: this.#base, headers: { 'content-type': 'text/plain', 'set-cookie': cookie } }
  }
}
