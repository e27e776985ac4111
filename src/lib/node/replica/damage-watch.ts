/**
 * Turns repairable damage into a restart of the replica (protocol/damage.md, DAMAGE-1). The part
 * that finds the damage has marked it by then, so the next start does without that part.
 */

import type { MusigError } from '../../base/errors.js'
import { recordDamage } from '../storage/damage-record.js'
import { RepairableDamage } from '../storage/store-errors.js'
import type { ReplicaOptions } from './options.js'

export class DamageWatch {
  /** The first damage that was found. */
  found: RepairableDamage | undefined
  #onFound: (() => void) | undefined

  constructor(private readonly options: Pick<ReplicaOptions, 'config' | 'log' | 'failed'>) {}

  /** Replaces the replica's `failed`. Other errors end the node, unless they follow the damage. */
  readonly failed = (error: MusigError): void => {
    if (this.found) return
    if (!(error instanceof RepairableDamage)) return this.options.failed(error)
    this.found = error
    recordDamage(this.options.config.store, error.message)
    this.options.log.error({ damage: error.message }, 'a part of the store is damaged, so this node repairs it')
    this.#onFound?.()
  }

  /** Calls `react` once, as soon as damage is found. */
  onFound(react: () => void): void {
    this.#onFound = react
    if (this.found) react()
  }
}
