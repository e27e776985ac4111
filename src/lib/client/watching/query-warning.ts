/**
 * Warns a program whose watch delivers less than it expects: `Client.watch` of a query path, which
 * delivers only undefined, and `Client.watchQuery` of a list that has outgrown its first page.
 * This is no case for the option `warning`, which says that values may be out of date.
 */
import { excerpt } from '../../base/normalize-user-input.js'
import type { KeyValue } from '../../protocol/contract/proofs.js'
import { DEFAULT_TIMEOUT_MS } from '../client-options.js'
import type { NodeConnections, NodeRef } from '../connections/node-connections.js'
import { platform } from '../platform/node.js'

/** A program may watch thousands of absent keys, and advice is not worth a request for each. */
const MAX_REQUESTS = 8

export class QueryWarning {
  readonly #asked = new Set<string>()

  checkNames(keys: readonly string[]): void {
    const pattern = keys.find((key) => key.endsWith('*'))
    if (pattern !== undefined)
      platform.warn(
        `a watch has no patterns, so it follows only the one key “${excerpt(pattern)}”; list the keys, or use watchQuery`,
      )
  }

  /** Returns a check of the results of one live list, which warns once when a page is full. */
  pageCheckOf(path: string): (result: unknown) => void {
    let hasWarned = false
    return (result) => {
      const { entries, documents = entries, next } = Object(result) as Record<string, unknown>
      if (hasWarned || !Array.isArray(documents) || typeof next !== 'string') return
      hasWarned = true
      platform.warn(
        `the live list “${excerpt(path)}” is incomplete, because its page is full with ${documents.length} entries; to get the rest, also watch the path in the result’s field “next” (now “${excerpt(next)}”), or watch a longer prefix`,
      )
    }
  }

  /** Asks a node what the names of absent keys mean. Its lie would cause only a warning. */
  checkValues(nodes: NodeConnections, values: readonly KeyValue[], from: NodeRef | undefined): void {
    for (const { key, text } of values) {
      if (text !== null || key.endsWith('*') || this.#asked.has(key) || this.#asked.size >= MAX_REQUESTS) continue
      this.#asked.add(key)
      const warnIfQuery = (response: unknown) => {
        if ((response as { isDefaultPath?: unknown }).isDefaultPath === false)
          platform.warn(
            `the watched key “${excerpt(key)}” has no stored value; to follow the query of that name, use watchQuery`,
          )
      }
      const path = `/api/values?key=${encodeURIComponent(key)}&asPath`
      nodes
        .request({ method: 'GET', path, timeoutMs: DEFAULT_TIMEOUT_MS, order: nodes.order(from) })
        .then(warnIfQuery, () => {})
    }
  }
}
