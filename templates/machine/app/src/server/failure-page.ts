/** What a visitor sees when a sign-in fails: one sentence, and a way back. The details go to the server's log. */
import type { Context } from 'hono'
import { html } from 'hono/html'

const UNAVAILABLE = { status: 503, sentence: 'We cannot reach the service right now.' } as const
const FAILURES = {
  UNREACHABLE: UNAVAILABLE,
  NO_QUORUM: UNAVAILABLE,
  TIMED_OUT: UNAVAILABLE,
  BUSY: { status: 503, sentence: 'The service is very busy right now.' },
  NOT_SIGNED_IN: { status: 400, sentence: 'It was cancelled or refused, or has taken too long.' },
  UNEXPECTED: { status: 500, sentence: 'Something has gone wrong on our side.' },
} as const

/** `code` is that of the error, or `NOT_SIGNED_IN` if the provider has not confirmed the visitor. */
export function failurePage(c: Context, code: string, signsOutEverywhere = false) {
  const { status, sentence } = FAILURES[code as keyof typeof FAILURES] ?? FAILURES.UNEXPECTED
  // With a plain sign-in as the second attempt, a lost device would stay signed in unnoticed.
  const [title, again] = signsOutEverywhere
    ? ['Your other devices may still be signed in', '/login?sign-out=everywhere']
    : ['The sign-in has failed', '/login']
  const page = html`<!doctype html>
    <html lang="en">
      <meta name="viewport" content="width=device-width, initial-scale=1">
      <title>${title}</title>
      <style>
        :root { color-scheme: light dark; background: light-dark(#f5f4ef, #131715); font: 16px / 1.5 system-ui, sans-serif }
        main { max-width: 34rem; margin: 18vh auto; padding: 1rem; text-align: center }
        h1 { line-height: 1.25 }
        a { display: inline-block; padding: 0.75rem; color: light-dark(#17694f, #6fd3ae); font-weight: 600 }
      </style>
      <main>
        <h1>${title}</h1>
        <p>${sentence}</p>
        <a href="${again}">Try again</a>
        <a href="/">Back to the shop</a>
      </main>
    </html>`
  return c.html(page, status, { 'cache-control': 'no-store' })
}
