/** What a page and its login server say to each other. Both routes are below one path. */
import type { Account } from '../machine/keys.js'

export const DEFAULT_LOGIN_PATH = '/musig'

/**
 * Carries the key for which `POST …/ticket` asks. A page of another origin cannot send this header
 * without CORS permission. It could otherwise enrol its own key with the visitor's cookie.
 */
export const PUBLIC_KEY_HEADER = 'musig-public-key'

/** Carries the account that the page shows. Another tab may have signed in as somebody else since. */
export const ACCOUNT_HEADER = 'musig-account'

/** Carries the public keys that the browser has deleted, with commas between them. */
export const DELETED_KEYS_HEADER = 'musig-deleted-keys'

export const LOGIN_STATUS = { signedOut: 401, keyRefused: 410 }

/** The answer to `GET …/settings`. */
export interface LoginSettings {
  manifest: object
  addresses: string[]
  account: Account
}
