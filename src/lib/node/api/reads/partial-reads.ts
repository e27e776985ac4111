/**
 * The steps of a read with `partial`, which leaves out the keys that would delay the others
 * (READ-32). A client reads those keys again, each with a request of its own.
 */
import type { KeyValue } from '../../../protocol/contract/proofs.js'
import { awaitConsistency, type RequestContext, type ServedNode } from '../route-handlers.js'
import { unlessSlow } from '../unless-slow.js'

/** How long a step waits for slow keys, in milliseconds. */
export const SLOW_KEY_MS = 25
/** The timeout of the read barriers of single keys, so that abandoned ones cannot pile up. */
const SINGLE_BARRIER_MS = 2_000
/** A response takes no further value once its values have this many bytes. */
const ENOUGH_BYTES = 1024 * 1024

/**
 * Like `awaitConsistency`, but may cover only the returned keys. One undecided batch holds up the
 * read barrier of all keys, so each key gets its own barrier if that one is slow.
 */
export async function awaitConsistentKeys(
  context: RequestContext,
  keys: readonly string[],
): Promise<{ keys: readonly string[]; ageMs: number | null; deadline: number }> {
  let timer: NodeJS.Timeout | undefined
  const ofAll = awaitConsistency(context, keys).then((state) => ({ ...state, keys }))
  const awaitEach = async () => {
    await new Promise((resolve) => {
      timer = setTimeout(resolve, SLOW_KEY_MS)
    })
    const states = await unlessSlow(keys, (key) => awaitConsistency(context, [key], SINGLE_BARRIER_MS), {
      sinceFirstMs: SLOW_KEY_MS,
    })
    const [first] = states.values()
    return first ? { ...first, keys: keys.filter((key) => states.has(key)) } : ofAll
  }
  return Promise.race([ofAll, awaitEach().catch(() => ofAll)]).finally(() => clearTimeout(timer))
}

/**
 * Reads, from one state that includes all started batches, the keys whose tasks have run or finish
 * soon. `hold` gets the size of each value in bytes, and may throw to end the read.
 */
export async function readSettledKeys(
  { state: { executor, results } }: ServedNode,
  keys: readonly string[],
  hold: (bytes: number) => void,
): Promise<{ values: KeyValue[]; executed: number }> {
  const { startedBatches } = executor.queue
  const executed = () => Math.max(startedBatches, executor.executedBatches)
  const isSettled = (key: string) => results.values.isReadable(key, executed())
  await executor.queue.until(() => keys.every(isSettled), SLOW_KEY_MS)
  let bytes = 0
  const count = (size: number) => {
    bytes += size
    hold(size)
  }
  const values = keys.flatMap((key) => (bytes < ENOUGH_BYTES && results.values.read([key], executed(), count)) || [])
  return { values, executed: executed() }
}
