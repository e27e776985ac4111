/** The cookies of a shop's server. */
import { createHash, randomUUID } from 'node:crypto'
import type { Context } from 'hono'
import { deleteCookie, getCookie, getSignedCookie, setCookie, setSignedCookie } from 'hono/cookie'
import type { Login } from 'musig-paxos/app/login'

type CookieSettings = { origin: string; cookieSecret: string }
type Session = Login & { name: string }

const SESSION_SECONDS = 7 * 86_400

/**
 * A session counts only together with a random value in a second cookie, which src/page/session.ts reads
 * and deletes. A script cannot delete the first one, so nobody could sign out while this server is down.
 * It has only the digest of that value, or the next person at the computer could restore the second cookie.
 */
export function sessionCookies(settings: CookieSettings) {
  const sessions = signedCookies<Session & { nonceDigest: string }>('session', SESSION_SECONDS, settings)
  const { name, options } = cookieOf('signed-in', settings.origin)
  return {
    async get(c: Context): Promise<Session | undefined> {
      const session = await sessions.get(c)
      return session?.nonceDigest === digestOf(getCookie(c, name) ?? '') ? session : undefined
    },
    /** A renewal leaves the second cookie alone, because the customer may sign out before the response arrives. */
    async set(c: Context, session: Session, { isRenewal }: { isRenewal: boolean }): Promise<void> {
      const kept = isRenewal && getCookie(c, name)
      const nonce = kept || randomUUID()
      await sessions.set(c, { ...session, nonceDigest: digestOf(nonce) })
      if (!kept) setCookie(c, name, nonce, { ...options, httpOnly: false, maxAge: SESSION_SECONDS })
    },
    delete(c: Context): void {
      sessions.delete(c)
      deleteCookie(c, name, options)
    },
  }
}

/** A browser can have several cookies of one kind, whose names end in different ids. */
export function signedCookies<Value>(kind: string, seconds: number, { origin, cookieSecret }: CookieSettings) {
  const { name, options } = cookieOf(kind, origin)
  // With the origin, a cookie of one shop is useless at another that was given the same secret.
  const secret = `${kind} ${origin} ${cookieSecret}`
  return {
    /** Browsers send the oldest cookie first. */
    ids(c: Context): string[] {
      const names = Object.keys(getCookie(c)).filter((one) => one.startsWith(`${name}-`))
      return names.map((one) => one.slice(name.length))
    },
    async get(c: Context, id = ''): Promise<Value | undefined> {
      const { value, endMs = 0 } = JSON.parse((await getSignedCookie(c, secret, name + id)) || '{}')
      return Date.now() < endMs ? value : undefined
    },
    set(c: Context, value: Value, id = ''): Promise<void> {
      const text = JSON.stringify({ value, endMs: Date.now() + 1000 * seconds })
      return setSignedCookie(c, name + id, text, secret, { ...options, maxAge: seconds })
    },
    delete: (c: Context, id = '') => deleteCookie(c, name + id, options),
  }
}

function digestOf(nonce: string): string {
  return createHash('sha256').update(nonce).digest('base64url')
}

function cookieOf(kind: string, origin: string) {
  const { port, protocol } = new URL(origin)
  const secure = protocol === 'https:'
  // The servers on one host share their cookies, whatever their ports.
  const name = `${secure ? '__Host-' : ''}${kind}${port}`
  return { name, options: { httpOnly: true, sameSite: 'Lax', secure, path: '/' } as const }
}
