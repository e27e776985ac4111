/**
 * Checks that no honest signer reports another one, as late, as invalid or for an omission. It suits
 * runs whose honest signers and links have no faults, so that only an attack can cause such a report.
 */
import { getOrAdd } from '../../../src/lib/base/collections.js'
import { findOmissions } from '../../../src/lib/inspect/faults/find-omissions.js'
import type { Effect, Event } from '../../../src/lib/protocol/core/events-and-effects.js'
import type { Signer } from '../../../src/lib/protocol/core/signer.js'
import { OmissionTracker } from '../../../src/lib/protocol/diagnostics/omission-tracker.js'
import type { Cluster, Observer } from './cluster.js'

/** A signer owes nothing from its first moments, so a tracker's start is dated back by this much. */
const HEAD_START_MS = 5000

/** It covers the first epoch, in which the index of a signer is its host. */
export class BlameCheck implements Observer {
  readonly #trackers = new Map<number, OmissionTracker>()

  constructor(private readonly cluster: Cluster) {
    cluster.observers.add(this)
  }

  onStep(host: number, core: Signer, event: Event, effects: readonly Effect[]): void {
    getOrAdd(this.#trackers, host, () => startTracker(core, event.now - HEAD_START_MS)).recordStep(event, effects)
    for (const effect of effects) if (effect.type === 'suspect') this.#check(host, effect.signer, effect.reason)
  }

  /** Compares the reports, and ends the check. */
  finish(): void {
    const { cluster } = this
    cluster.observers.delete(this)
    const reports = [...this.#trackers].map(([signer, one]) => ({
      signer,
      duties: one.report(cluster.clockOf(signer)),
    }))
    for (const { signer, to, duty } of findOmissions(reports, cluster.unixMs)) this.#check(to, signer, `no ${duty}`)
  }

  #check(reporter: number, accused: number, reason: string): void {
    if (!this.cluster.byzantine.has(accused))
      this.cluster.report({ id: 'K2', text: `signer ${reporter} blames the honest signer ${accused}: ${reason}` })
  }
}

function startTracker(core: Signer, now: number): OmissionTracker {
  const tracker = new OmissionTracker(() => core)
  tracker.recordStep({ type: 'start', now }, [])
  for (const signer of core.connected) tracker.recordStep({ type: 'connected', signer, now }, [])
  return tracker
}
