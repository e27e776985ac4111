/** JSON merge patch (RFC 7386). */
import type { Json } from './deterministic-json.js'

/**
 * Merges a patch into a target (RFC 7386 §2); an undefined target has no value yet. Changes neither
 * argument.
 */
export function mergePatch(target: Json | undefined, patch: Json): Json {
  if (!isObject(patch)) return patch
  // A Map is used, because assigning to an object key named `__proto__` would change the prototype.
  const merged = new Map(isObject(target) ? Object.entries(target) : [])
  for (const [key, value] of Object.entries(patch)) {
    if (value === null) merged.delete(key)
    else merged.set(key, mergePatch(merged.get(key), value))
  }
  return Object.fromEntries(merged)
}

function isObject(value: Json | undefined): value is { [key: string]: Json } {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}
