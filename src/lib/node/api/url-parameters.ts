/** Parses the path and query parameters of an API request. */

import { MusigError } from '../../base/errors.js'
import { excerpt } from '../../base/normalize-user-input.js'
import { fullTarget, MISSING_QUERY_STATUS, QUERY_HEADER } from '../../protocol/contract/query-header.js'
import { HttpError, type RequestHead } from './request-validation.js'

/** Parses the target of a request. Throws `BAD_INPUT` if it is not a valid URL path. */
export function urlOf({ url = '/', headers }: RequestHead): URL {
  const target = fullTarget(url, headers[QUERY_HEADER])
  if (target === undefined)
    throw new HttpError(
      MISSING_QUERY_STATUS,
      'the parameter “slot” needs the header Musig-Query; let proxies forward it',
    )
  if (!URL.canParse(target, 'http://127.0.0.1'))
    throw new MusigError('BAD_INPUT', `“${excerpt(target)}” is not a valid URL path`)
  return new URL(target, 'http://127.0.0.1')
}

/** Decodes the percent escapes in a path segment. Throws `BAD_INPUT` if one is malformed. */
export function unescaped(part: string): string {
  try {
    return decodeURIComponent(part)
  } catch {
    throw new MusigError(
      'BAD_INPUT',
      `“${excerpt(part)}” is not a valid path segment: it has a malformed percent escape`,
    )
  }
}

/**
 * Returns a query parameter as a whole number, capped at `max`, or `fallback` if it is absent.
 * Throws `BAD_INPUT` if it is not a whole number.
 */
export function wholeNumber(url: URL, name: string, fallback: number, max: number): number {
  const given = url.searchParams.get(name)
  if (given === null) return fallback
  if (!/^\d{1,9}$/.test(given))
    throw new MusigError('BAD_INPUT', `${name}=${excerpt(given)} is not a whole number of at most nine digits`)
  return Math.min(Number(given), max)
}
