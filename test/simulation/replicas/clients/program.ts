/** Tells which simulated program the running code belongs to, and what that program has open. */
import { AsyncLocalStorage } from 'node:async_hooks'
import type { Platform } from '../../../../src/lib/client/platform/platform.js'

/** A timer, a connection or an unfinished call. */
export interface Handle {
  readonly description: string
  /** Whether a real process could exit while this is open. */
  readonly isBackground: boolean
}

/** The parts of the platform that each program has for itself. */
export type OwnPlatform = Pick<Platform, 'createAgents' | 'watchCluster' | 'send' | 'openSocket'>

const running = new AsyncLocalStorage<Program>()

export class Program {
  readonly handles = new Set<Handle>()

  constructor(readonly platform: OwnPlatform) {}

  static get current(): Program | undefined {
    return running.getStore()
  }

  /** The tracking slows down every promise of the process. */
  static stopTracking(): void {
    running.disable()
  }

  /** Everything that `action` starts belongs to this program. */
  run<T>(action: () => T): T {
    return running.run(this, action)
  }
}
