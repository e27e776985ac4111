/** Loads a package with native code, in a way that bundlers do not follow. */
import { createRequire } from 'node:module'

/**
 * Next.js bundles a page's hooks for its server too, and fails at a native module, although the hooks
 * never load one there. It recognises a direct call of `createRequire`, even with a variable name.
 */
export function requireNative(name: '@chainsafe/blst' | 'sodium-native'): unknown {
  return Reflect.apply(createRequire(import.meta.url), undefined, [name])
}
