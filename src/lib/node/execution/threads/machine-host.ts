/** What the calls of a machine thread use to run the user's code and to report on it. */

import type { Id } from '../../../base/bytes.js'
import type { MachineCall } from '../../../protocol/contract/machine-status.js'
import type { Sandbox } from '../sandbox/sandbox.js'
import type { Program } from './program.js'
import type { MachineLimits, StepCall } from './thread-protocol.js'

export interface MachineHost {
  readonly file: string
  /** The version of the rules under which the file runs. */
  readonly version: number
  readonly code: { kind: 'module'; exports: Record<string, unknown> } | { kind: 'program'; program: Program } | Sandbox
  readonly limits: MachineLimits
  /** Memory that the thread's owner can read at any time, even after a crash. */
  readonly callMemory: Buffer
  /** In the sandbox, blocks until the thread's owner has sent the latest value of a key. */
  readonly fetchValue: (key: string) => string | undefined
  /** Copies what the code prints, until the returned function is called for the lines. */
  recordOutput(): () => string[]
  /** Returns the frames of an error's stack that are in the user's sources. */
  locate(error: unknown): string[]
  /**
   * Must precede each call of the user's code. It starts the time limit, and lets the thread's
   * owner name the step if the thread ends in it.
   */
  begin(call: StepCall, index?: number, txId?: Id): void
  /**
   * Reports that a function threw or returned an invalid value. Throws the error again if the
   * state machine has ended, because no further step may run then.
   */
  failed(call: MachineCall, error: unknown, txId?: Id): void
}
