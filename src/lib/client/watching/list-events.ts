/** What a live list's state machine is told, and what it asks for (`list-machine.ts`). */
import type { MusigError } from '../../base/errors.js'
import type { Endpoint } from '../connections/endpoints.js'

/** A lower rank is better. `isQueued` says that a connection waits behind other handshakes of this process. */
export type Candidate = { signer: Endpoint; rank: number; isQueued: boolean }

/** What the client knows about the signers at the time of an event. */
export interface SignerView {
  candidates: readonly Candidate[]
  /** How many signers must send the same page. */
  majority: number
  byzantineBound: number
}

/** The events of the connections for pushing. After `interrupted`, another connection is being opened. */
export type SignerEvent =
  | { type: 'opened' | 'heard' | 'interrupted'; signer: Endpoint }
  | { type: 'received'; signer: Endpoint; update: { steps?: unknown; isWhole?: unknown }; view: SignerView }
  | { type: 'failed'; signer: Endpoint; error: MusigError; view: SignerView }

export type ListEvent =
  | SignerEvent
  | { type: 'woken'; view: SignerView }
  | { type: 'read'; value: unknown }
  | { type: 'hints warned'; problem: MusigError }
  | { type: 'hints recovered' }

export type ListEffect =
  | { type: 'connect' | 'leave' | 'blame'; signer: Endpoint }
  | { type: 'start hints'; warning: MusigError | undefined }
  | { type: 'confirmed'; senders: Set<Endpoint> }
  | { type: 'deliver'; value: unknown }
  /** Without a problem, the list has recovered. */
  | { type: 'report'; problem?: MusigError }
  | { type: 'stop hints' | 'find signers' }
  /** Replaces the earlier request for the event `woken`. */
  | { type: 'wake'; at: number }
