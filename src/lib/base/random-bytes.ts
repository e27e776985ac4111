/** Secure random bytes, in Node and in browsers. */
export { randomBytes } from '@noble/hashes/utils.js'
