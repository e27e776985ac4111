/**
 * The query with which an application promises that it answers each range with the stored values,
 * unchanged. Only then may signers push its pages (WATCH-11). It reads no key, and returns true.
 */
export const PLAIN_PAGES_PATH = 'musig-app:plain-pages'
