/**
 * Validates the URL of a webhook. Transactions leave this machine only over TLS, unless the
 * operator explicitly allows plain HTTP.
 */
import { MusigError } from '../../../base/errors.js'
import { isThisMachine } from '../../../system/address-validation.js'
import { readUrl, type UrlSource } from './sink-url.js'

/**
 * Ports to which `fetch` sends nothing, because they belong to other protocols: the “bad ports” of
 * the Fetch Standard.
 */
const BLOCKED_PORTS = new Set(
  [
    '0 1 7 9 11 13 15 17 19 20 21 22 23 25 37 42 43 53 69 77 79 87 95 101 102 103 104 109 110 111 113 115 117 119 123 135 137 139 143 161 179 389 427 465',
    '512 513 514 515 526 530 531 532 540 548 554 556 563 587 601 636 989 990 993 995 1719 1720 1723 2049 3659 4045 4190 5060 5061 6000 6566 6665 6666 6667',
    '6668 6669 6679 6697 10080',
  ].flatMap((line) => line.split(' ')),
)

/** Returns the reason why `fetch` will never connect to a URL's port, or undefined if it will. */
export function blockedPort({ port }: URL): string | undefined {
  return BLOCKED_PORTS.has(port)
    ? `port ${port} belongs to another protocol, and HTTP clients do not connect to it: let the receiver listen on another port`
    : undefined
}

/**
 * Reads and validates a webhook URL. Throws `BAD_INPUT` or `NOT_FOUND` without quoting the URL,
 * which may be a secret.
 */
export async function webhookUrl(source: UrlSource, plain: boolean): Promise<URL> {
  const text = await readUrl(source)
  const where = source.type === 'file' ? source.path : 'the URL of a webhook'
  const url = URL.canParse(text) ? new URL(text) : undefined
  if (url?.protocol !== 'https:' && url?.protocol !== 'http:')
    throw new MusigError('BAD_INPUT', `${where} is not of the form https://HOST/PATH`)
  if (url.hash !== '')
    throw new MusigError('BAD_INPUT', `${where} has a fragment after “#”, which is never sent; remove it`)
  if (url.protocol === 'http:' && !isThisMachine(url.hostname) && !plain) {
    throw new MusigError(
      'BAD_INPUT',
      `${where} is http:// on another machine, so others could read and change the requests; use https://, or allow it with --sink webhook:…,plain=yes`,
    )
  }
  return url
}
