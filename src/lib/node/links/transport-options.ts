/** The options of transports, with their default timeouts and limits. */
import type { Server } from 'node:http'
import type { Server as TlsServer } from 'node:https'
import type { Ed25519 } from '../../base/bls/backend.js'
import type { Id } from '../../base/bytes.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import type { LocalLinks } from './in-process-links.js'

/** The server for links over TLS. */
export type LinkServer = TlsServer

/** The timeouts and intervals of links, in milliseconds. */
export interface LinkTiming {
  /** The time allowed from the opening of a connection to the end of its handshake. */
  handshakeMs: number
  /** The interval of keep-alive checks. A check pings each link that has been idle. */
  pingMs: number
  /** A link on which nothing arrives for this long is closed at the next keep-alive check. */
  deadMs: number
  /** How long a signer's existing session has to respond before a new session may replace it. */
  probeMs: number
  /**
   * The initial back-off before a redial. The back-off doubles with each attempt, and jitter
   * shortens it by up to half.
   */
  backOffFirstMs: number
  /** The maximum back-off before a redial. */
  backOffLastMs: number
}

/** The limits of a transport. */
export interface LinkLimits {
  /** The maximum size of one link's send queue. It must hold an ordinary message. */
  linkQueueBytes: number
  /**
   * The maximum total size of all send queues. A queue that holds less than 1 MiB takes any
   * message, even beyond this limit and `linkQueueBytes`.
   */
  totalQueueBytes: number
  /**
   * The maximum number of unfinished handshakes. A further connection evicts the oldest of the source
   * that has the most, because an honest dialler has few and finishes quickly.
   */
  unauthenticated: number
}

export const LINK_TIMING: LinkTiming = {
  handshakeMs: 5000,
  pingMs: 2500,
  deadMs: 6000,
  probeMs: 1000,
  backOffFirstMs: 50,
  backOffLastMs: 5000,
}

export const LINK_LIMITS: LinkLimits = {
  linkQueueBytes: 16 * 1024 * 1024,
  totalQueueBytes: 128 * 1024 * 1024,
  unauthenticated: 256,
}

/** The logger of a transport, compatible with pino. It never receives secrets. */
export interface TransportLog {
  debug(fields: object, message: string): void
  info(fields: object, message: string): void
  warn(fields: object, message: string): void
}

/** The link keys of the peers that a signer admits. The list may change at any time. */
export interface PeerList {
  has(key: Id): boolean
  nameOf?(key: Id): string | undefined
  /** Names the member that lists a peer, whose peers together get one share of the places and of the turns. */
  shareOf?(key: Id): string | undefined
  /** A peer that proves this token needs no entry. */
  token?: string | undefined
  /** Whether the signer was started without an access file, so that an entry alone would not help. */
  lacksFile?: boolean | undefined
  /** Returns the epoch in which the signer with this link key was evicted, if it was. */
  evictedIn?(key: Id): number | undefined
}

export interface TransportOptions {
  /** The index of this signer, or −1 if it is not in the signer set. */
  self: number
  /**
   * This signer's BLS public key, which decides who dials: in each pair, the signer with the
   * smaller key. Required only if the signer is not in the signer set.
   */
  publicKey?: Uint8Array
  manifest: Manifest
  crypto: { ed25519: Ed25519 }
  /** The Ed25519 secret seed (32 bytes) of this signer's link key. */
  linkSecretKey: Uint8Array
  /**
   * The address of each signer by index, `http://127.0.0.1:port` or `wss://host:port`, or undefined
   * if unknown. This signer's own address is not dialled.
   */
  addresses: readonly (string | undefined)[]
  /**
   * The server whose link upgrades the transport handles; it ignores other paths. Without this
   * option, the server's owner must call `handleUpgrade`. For TLS, use a server from
   * `createLinkServer`.
   */
  server?: Server | LinkServer
  /** The cluster's signers in this process, including this one. They are linked without sockets. */
  local?: LocalLinks | undefined
  /** Without a list, anyone may connect as a peer. */
  peerList?: PeerList | undefined
  log?: TransportLog
  /**
   * Called when a signer authenticates a second session while its first session is alive, which
   * means that two processes hold its key. The first session is kept.
   */
  secondSession?(signer: number): void
  timing?: Partial<LinkTiming>
  caps?: Partial<LinkLimits>
}
