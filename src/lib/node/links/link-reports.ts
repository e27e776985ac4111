/**
 * Tells a transport's handlers of the frames and changes of its links. In a process with several
 * signers, they pass through the shared inbox, so that no change overtakes a frame of its link. A wide
 * process reports the same change or frame of many links as one group.
 */
import { equalBytes } from '../../base/bytes.js'
import type { LinkChange, TransportHandlers } from '../storage/interfaces.js'
import type { LocalLinks } from './in-process-links.js'
import type { Backlog } from './shared-inbox.js'

/** Longer frames are not compared. A LOGS-REQUEST, which all signers send after a restart, has about 2n bytes. */
const MAX_GROUPED_BYTES = 4096

/** The backlog of the entries that belong to no single link. */
const NO_LINK = -1

export class LinkReports {
  /** Undefined before the transport's start and after its stop, when nothing is reported. */
  handlers: TransportHandlers | undefined
  /** Only the links with waiting entries have a backlog. */
  readonly #backlogs = new Map<number, Backlog>()
  /**
   * The latest entry, if it is a frame that still waits. Only this entry takes further senders, because
   * their frames would otherwise overtake what their links have brought since.
   */
  #openGroup: { frame: Uint8Array; senders: number[] } | undefined

  constructor(private readonly local: LocalLinks | undefined) {}

  /** Calls the handlers behind the earlier reports, unless the transport has stopped by then. */
  add(what: (handlers: TransportHandlers) => void, signer = NO_LINK, frameBytes = 0): void {
    this.enqueue(() => this.handlers && what(this.handlers), signer, frameBytes)
  }

  /** Calls `deliver` behind the earlier reports, even after a stop. */
  enqueue(deliver: () => void, signer: number, frameBytes = 0): void {
    this.#openGroup = undefined
    this.#enqueue(deliver, signer, frameBytes)
  }

  #enqueue(deliver: () => void, signer: number, frameBytes: number): void {
    const inbox = this.local?.inbox
    if (!inbox) return deliver()
    const backlog = this.#backlogs.get(signer) ?? { bytes: 0, onEmpty: () => this.#backlogs.delete(signer) }
    this.#backlogs.set(signer, backlog)
    inbox.add(deliver, backlog, frameBytes)
  }

  onFrame(signer: number, frame: Uint8Array): void {
    this.add((handlers) => handlers.message(signer, frame), signer, frame.length)
  }

  onChange(signer: number, change: LinkChange): void {
    this.add((handlers) => handlers[change](signer), signer)
  }

  /** Reports a frame of a link within this process. */
  onLocalFrame(signer: number, frame: Uint8Array): void {
    const { local } = this
    if (!local?.isWide || !this.handlers?.group || frame.length > MAX_GROUPED_BYTES) return this.onFrame(signer, frame)
    const open = this.#openGroup
    if (open && open.senders.length < local.size && equalBytes(open.frame, frame)) return void open.senders.push(signer)
    const group = { frame, senders: [signer] }
    this.#openGroup = group
    const deliver = (): void => {
      if (this.#openGroup === group) this.#openGroup = undefined
      if (group.senders.length > 1) this.handlers?.group?.(group.senders, frame)
      else this.handlers?.message(signer, frame)
    }
    this.#enqueue(deliver, signer, frame.length)
  }

  /** Reports a change of links within this process. */
  onLocalChange(signers: readonly number[], change: LinkChange): void {
    if (this.local?.isWide && this.handlers?.group && signers.length > 1)
      this.add((handlers) => handlers.group?.(signers, change))
    else for (const signer of signers) this.onChange(signer, change)
  }
}
