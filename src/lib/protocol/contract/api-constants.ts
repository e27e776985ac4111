/** The limits, statuses and names of the API that nodes share with clients, also in browsers. */
import type { ActiveErrorCode } from '../../base/errors.js'

/** The limits of the API. */
export const API_LIMITS = {
  /** The largest request body. It fits a transaction with the largest payload, encoded in hex. */
  bodyBytes: 768 * 1024,
  /**
   * Maximum total size of the URL and the headers of a request. It fits 64 percent-encoded keys of
   * the largest size.
   */
  headerBytes: 48 * 1024,
  /** Time within which a client must send the headers of a request. */
  headersMs: 5_000,
  /**
   * Time within which a client must send a whole request. The same limit applies to reading the
   * response.
   */
  requestMs: 15_000,
  /** Time after which a node closes an idle connection. */
  idleMs: 120_000,
  /** How often a node checks its connections against the time limits. */
  lookMs: 1_000,
  /** The longest time that a health check with `within` gives the other signers to respond. */
  healthCheckMs: 3_000,
  /** Maximum number of simultaneous API connections to one node. */
  connections: 4_096,
  /** The largest JSON response, or part of a streamed one. Clients read no more than this. */
  responseBytes: 64 * 1024 * 1024,
  /** The most bytes of stored values in one response. */
  valuesBytes: 16 * 1024 * 1024,
  /** The most bytes of bodies and unsent responses: once for all reads, and once for all writes. */
  inFlightBytes: 128 * 1024 * 1024,
  /** The longest wait that a client may request. */
  waitMs: 300_000,
  /** How long a read waits for the node to catch up if the request has no `timeoutMs`. */
  readMs: 5_000,
  /**
   * The longest session token that is sent in the header `Musig-Reached`. That is enough for about
   * 1,000 signers; beyond it, the node omits the header.
   */
  reachedBytes: 8 * 1024,
  /** Maximum number of transactions in the response to one list request. */
  listed: 1_000,
  /** The largest payload that a list includes. */
  listedPayloadBytes: 4 * 1024,
  /** The most transactions that one request searches for a sender or a key prefix. */
  searched: 10_000,
  /**
   * Maximum number of simultaneous subscribers at one node, over WebSockets and Server-Sent Events
   * together. The filter of each has at most 64 keys and prefixes.
   */
  subscribers: 256,
  /** The most bytes that are buffered for a subscriber before the node waits for it to read. */
  subscriberBytes: 256 * 1024,
  /** The time between two pings to a subscriber. Proxies close idle connections after 60 s. */
  subscriberPingMs: 15_000,
  /** How long a filter may skip batches before the subscriber gets a new cursor. */
  filteredCursorMs: 1_000,
  /** How long a node that has not reached a subscriber's cursor tries to catch up. */
  resumeMs: 3_000,
  /**
   * Maximum number of simultaneous connections for watches at one node, each of at most 64 keys and
   * 64 pages, or of 64 paths.
   */
  watchers: 2_048,
  /** The shortest time between two values of a watched key. */
  watchPauseMs: 250,
  /**
   * Average number of values that a node sends to all its watchers in a second, at most. A value
   * counts once more for each 16 KiB. Beyond that, keys wait for their turn.
   */
  watchMessagesPerSecond: 1_000,
  /**
   * Number of bytes that a node buffers for all watchers, beyond 64 KiB for each. Further values
   * wait.
   */
  watchBytes: 32 * 1024 * 1024,
  /**
   * The memory for the pages that a node pushes, with their unsent changes. A page counts once for
   * all its watchers, and at least 16 KiB. Further pages get hints.
   */
  pageBytes: 64 * 1024 * 1024,
  /** The most different pages that a node pushes for one account or address of users. */
  pagesPerVisitor: 128,
  /**
   * Number of messages about pages that a node sends in a second, at most. A message counts once
   * more for each 4 KiB. Beyond that, pages wait for their turn.
   */
  pageMessagesPerSecond: 4_000,
  /** Interval between two heartbeats to a watcher. */
  watchHeartbeatMs: 5_000,
  /**
   * Interval between two pings to a watcher. A node drops a watcher that neither responds nor reads
   * a value in that time.
   */
  watchPingMs: 30_000,
  /** How long a node may fail to catch up, or to prove values, before it ends its watches. */
  watchLagMs: 10_000,
  /** The number of state exports that a node serves at once. */
  exports: 2,
  /** How long a node tries to catch up before an export. */
  exportCatchUpMs: 2_000,
  /**
   * How long a node waits for the reader of an export to accept more data, and the reader for the
   * node to send more.
   */
  exportStallMs: 60_000,
} as const

/** The HTTP status of each error code. */
export const HTTP_STATUS: Record<ActiveErrorCode, number> = {
  BAD_INPUT: 400,
  BAD_ENCODING: 400,
  NOT_FOUND: 404,
  ALREADY_EXISTS: 409,
  UNSUPPORTED: 501,
  BUSY: 503,
  CHECK_FAILED: 422,
  REJECTED: 422,
  VERSION_MISMATCH: 409,
  UNREACHABLE: 503,
  NO_QUORUM: 503,
  TIMED_OUT: 504,
  STORE_FAILED: 500,
  MACHINE_FAILED: 500,
  INTERNAL: 500,
}

/** The header with the node's executed watermark. Clients send its value back as `after`. */
export const REACHED_HEADER = 'musig-reached'

/** The response header that says which batches a state export includes. */
export const CURSOR_HEADER = 'musig-cursor'

/** The content type of bodies in CBOR. */
export const CBOR_TYPE = 'application/cbor'

/** The content type of streamed responses, which have one JSON document on each line. */
export const PARTS_TYPE = 'application/x-ndjson'
