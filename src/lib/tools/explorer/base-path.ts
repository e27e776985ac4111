/**
 * The random first segment of the paths at which a browser reads the explorer. A browser sends a cookie
 * to every port of its host, and so to the servers of other users, but only with requests below the
 * cookie's path. Those users cannot guess this one.
 */
import { randomBytes } from 'node:crypto'

export const BASE_PATTERN = /^\/~[0-9a-f]{32}(?=\/)/

export function newBasePath(): string {
  return `/~${randomBytes(16).toString('hex')}`
}

/** Returns the base path of a request's target, or an empty string if it has none. */
export function basePathOf(target: string): string {
  return BASE_PATTERN.exec(target)?.[0] ?? ''
}

/** Moves the links and forms of a page below `base`. Text cannot match, because its quotes are escaped. */
export function withBasePath(html: string, base: string): string {
  return html.replace(/ (href|action)="\//g, ` $1="${base}/`)
}
