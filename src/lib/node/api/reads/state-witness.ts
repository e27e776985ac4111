/**
 * Serves GET /api/state-digest, with which a node confirms or contradicts the export of another
 * node (protocol/execution.md, *Confirming an export*).
 */

import { type Cursor, readCursor } from '../../../protocol/contract/cursor.js'
import type { StateDigestResponse } from '../../../protocol/contract/state.js'
import { compatibleName } from '../../../protocol/machines/state-machine-versions.js'
import { OWN_WORK } from '../../../system/caller.js'
import { runInSlices } from '../../../system/run-in-slices.js'
import { createSerialQueue } from '../../../system/serial-queue.js'
import { RecentStates } from '../../execution/recent-states.js'
import { API_LIMITS, HttpError } from '../request-validation.js'
import type { StatusDigests } from '../status/status-digests.js'
import { findResumePoint } from '../streams/subscription-resume-point.js'
import type { AwaitCaughtUp } from './read-consistency.js'
import type { NodeState } from './response-builders.js'

export class StateWitness {
  readonly #recent: RecentStates
  /** One computation runs at a time, so that requests cannot starve the protocol. */
  readonly #inTurn = createSerialQueue()

  constructor(
    private readonly state: NodeState,
    private readonly digests: StatusDigests,
    private readonly awaitCommitted: AwaitCaughtUp,
  ) {
    this.#recent = new RecentStates(state.executor)
  }

  /** `isAbandoned` says whether the client has left. Throws `BAD_INPUT` for a bad cursor. */
  async respondTo(url: URL, isAbandoned: () => boolean): Promise<StateDigestResponse> {
    const cursor = url.searchParams.get('cursor')
    this.#recent.record()
    const requested = cursor === null ? undefined : await this.#at(readCursor(cursor), isAbandoned)
    if (requested) return requested
    const isCurrent = await this.awaitCommitted(null, API_LIMITS.exportCatchUpMs, OWN_WORK)
    const machine = this.#machine
    const { executed: batches, machineDigest } = await this.digests.read(true)
    // After an upgrade, the digest may be that of either state machine.
    if (machine !== this.#machine) return this.respondTo(url, isAbandoned)
    return { at: isCurrent ? 'current' : 'stale', machine, digest: machineDigest || null, batches }
  }

  close(): void {
    this.#recent.stop()
  }

  get #machine(): string {
    return compatibleName(this.state.executor.runtime.name ?? this.state.manifest.machine)
  }

  async #at(cursor: Cursor, isAbandoned: () => boolean): Promise<StateDigestResponse | undefined> {
    const point = await findResumePoint(this.state, cursor, this.awaitCommitted).catch((error: unknown) => {
      if (!(error instanceof HttpError)) throw error
    })
    if (!point) return undefined
    const omitted = [...point.backlog]
    let count = point.next
    for (; omitted.at(-1) === count - 1; count--) omitted.pop()
    return this.#inTurn(async () => {
      const machine = this.#machine
      const digest = isAbandoned() ? undefined : await runInSlices(this.#recent.digestAt(count, omitted))
      return digest === undefined ? undefined : { at: 'cursor' as const, machine, digest, batches: omitted[0] ?? count }
    })
  }
}
