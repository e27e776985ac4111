/**
 * The certificate by which browsers know an API. They trust authorities, and take no link keys. Who
 * names the host while connecting gets it, as browsers do; the library's client names none, and
 * gets the link key. The file is read again when it changes, for such certificates last some weeks.
 */
import { readFileSync } from 'node:fs'
import { createSecureContext, type SecureContext } from 'node:tls'
import { MusigError } from '../../base/errors.js'
import { WatchedFile } from '../system/watched-file.js'

/** Chooses the certificate for the host that a caller names. */
export type ByHost = (host: string, done: (error: null, context: SecureContext) => void) => void

/**
 * Reads a file with a certificate, those up to its authority, and its secret key, in PEM. `warn`:
 * called where a later version cannot be used; then the last one stays. Errors: `BAD_INPUT`.
 */
export function webCertificate(file: string, warn: (message: string) => void): ByHost {
  const watched = new WatchedFile(file, contextIn, (error, last) => {
    warn(`${error instanceof Error ? error.message : String(error)}; browsers still get the last one`)
    return last
  })
  return (_host, done) => done(null, watched.content)
}

function contextIn(file: string): SecureContext {
  try {
    const pem = readFileSync(file)
    return createSecureContext({ cert: pem, key: pem })
  } catch (cause) {
    throw new MusigError('BAD_INPUT', `${file} has no certificate with its key in PEM`, { cause })
  }
}
