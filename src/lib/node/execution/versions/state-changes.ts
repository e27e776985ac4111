/** Compares two keyed states without holding them in memory. */
import { compareText, shorten } from '../../../base/bytes.js'
import type { StoredEntry } from '../../../protocol/machines/keyed-state-machine.js'
import type { ValueStore } from '../../storage/value-store.js'

const EXAMPLES_OF_EACH_KIND = 3
const EXAMPLE_CHARACTERS = 200

/** The numbers of keys that differ, and the first of each kind with excerpts of their JSON. */
export interface StateChanges {
  changed: number
  added: number
  removed: number
  examples: { key: string; before: string | null; after: string | null }[]
}

export async function compareStates(before: ValueStore, after: ValueStore): Promise<StateChanges> {
  const changes: StateChanges = { changed: 0, added: 0, removed: 0, examples: [] }
  function note(key: string, old: string | null, next: string | null): void {
    if (old === next) return
    const kind = old === null ? 'added' : next === null ? 'removed' : 'changed'
    if (changes[kind]++ < EXAMPLES_OF_EACH_KIND)
      changes.examples.push({ key, before: old && excerptOf(old, next), after: next && excerptOf(next, old) })
  }
  const added = entriesOf(after)
  const take = async () => (await added.next()).value
  let next = await take()
  for await (const [key, value] of entriesOf(before)) {
    for (; next && compareText(next[0], key) < 0; next = await take()) note(next[0], null, next[1])
    note(key, value, next?.[0] === key ? next[1] : null)
    if (next?.[0] === key) next = await take()
  }
  for (; next; next = await take()) note(next[0], null, next[1])
  return changes
}

async function* entriesOf(store: ValueStore): AsyncGenerator<StoredEntry, undefined> {
  const view = store.view()
  try {
    for await (const group of view.entries()) yield* group
  } finally {
    await view.close()
  }
}

/** Returns a part of `text` that includes its first difference from `other`. */
function excerptOf(text: string, other: string | null): string {
  let same = 0
  while (same < text.length && text[same] === other?.[same]) same++
  const start = same - EXAMPLE_CHARACTERS / 2
  return shorten(start > 0 ? `…${text.slice(start)}` : text, EXAMPLE_CHARACTERS)
}
