/** Makes each Byzantine signer of the general sweep a mutating attacker. */
import { present } from '../../../src/lib/base/errors.js'
import type { TraceLine } from '../../../src/lib/simulator/format-event-trace.js'
import type { Cluster } from '../core/cluster.js'
import type { Scheduler } from '../core/scheduler.js'
import type { Focus } from '../core/variation.js'
import { Dice } from '../dice.js'
import { Mutator, type Stage } from './mutator/mutator.js'

export function addMutators(
  cluster: Cluster,
  scheduler: Scheduler,
  seed: number,
  focus: Focus | undefined,
  trace?: (line: TraceLine) => void,
): void {
  const { timeline } = cluster
  for (const host of cluster.byzantine) {
    const manifest = () => cluster.journalOf(host)?.manifest ?? cluster.manifest
    const hosts = () => cluster.hostsOf(manifest())
    const stage: Stage = {
      ownKeys: () => (cluster.journalOf(host) && hosts().includes(host) ? cluster.keysOf(host, manifest()) : undefined),
      keysOf: (signer) => cluster.keysOf(present(hosts()[signer], 'the host of a signer'), manifest()),
      links: hosts,
      send: (to, message) => cluster.inject(host, to, message),
      after: (delayMs, action) => timeline.after(delayMs, action),
      unixMs: () => cluster.unixMs,
      onMutation: ({ path, operator }) =>
        trace?.({ at: timeline.now, signer: host, what: `mutates ${path.join('.')}: ${operator}`, data: undefined }),
    }
    const mutator = new Mutator(
      cluster.manifest.clusterId,
      stage,
      new Dice(`mutator/${seed}/${host}`),
      focus?.attackedTypes,
    )
    cluster.observers.add({
      onSent: (_from, _to, message) => scheduler.areMutationsPaused || mutator.observe(message),
      intercept: (from, to, message) =>
        from === host && !scheduler.areMutationsPaused && mutator.intercept(to, message),
    })
  }
}
