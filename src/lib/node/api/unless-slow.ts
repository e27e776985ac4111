/** Keeps the slow items of a grouped request from delaying the others. */

/**
 * How long to wait for further results. The time counts from a result and not from the start,
 * because all items are slow on a busy node or a slow network. Steps that take turns in a worker
 * need `sinceLatestMs`.
 */
export type Patience = { sinceFirstMs: number } | { sinceLatestMs: number }

/** Runs a step for each item, and returns the results that arrive in time. */
export function unlessSlow<Item, Result>(
  items: readonly Item[],
  step: (item: Item) => Promise<Result>,
  patience: Patience,
): Promise<Map<Item, Result>> {
  return new Promise((resolve, reject) => {
    const results = new Map<Item, Result>()
    let timer: NodeJS.Timeout | undefined
    const finish = () => {
      clearTimeout(timer)
      resolve(new Map(results))
    }
    const steps = items.map(async (item) => {
      results.set(item, await step(item))
      if ('sinceFirstMs' in patience) timer ??= setTimeout(finish, patience.sinceFirstMs)
      else {
        clearTimeout(timer)
        timer = setTimeout(finish, patience.sinceLatestMs)
      }
    })
    Promise.all(steps).then(finish, reject)
  })
}
