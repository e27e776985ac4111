/** The limits, statuses and names of the API that nodes share with clients, also in browsers. */
import type { ActiveErrorCode } from '../base/errors.js'

/** The limits of the API. */
export const API_LIMITS = {
  /** The largest request body. It fits a transaction with the largest payload, encoded in hex. */
  bodyBytes: 768 * 1024,
  /** Fits a URL with 64 percent-encoded keys of the largest size, and a session token or cursor. */
  headerBytes: 48 * 1024,
  /** The time allowed for receiving a request's headers, and (below) the whole request. */
  headersMs: 5_000,
  requestMs: 15_000,
  idleMs: 120_000,
  /** How often connections are checked against these timeouts. */
  lookMs: 1_000,
  connections: 2_048,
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
  /** The longest executed watermark that is sent as a header; enough for about 1,000 signers. */
  reachedBytes: 8 * 1024,
  listed: 1_000,
  /** The largest payload that a list includes. */
  listedPayloadBytes: 4 * 1024,
  /** The most transactions that one request searches for a sender or a key prefix. */
  searched: 10_000,
  subscribers: 256,
  /** The most bytes that are buffered for a subscriber before the node waits for it to read. */
  subscriberBytes: 256 * 1024,
  /** The time between two pings to a subscriber. Proxies close idle connections after 60 s. */
  subscriberPingMs: 15_000,
  /** How long a filter may skip batches before the subscriber gets a new cursor. */
  filteredCursorMs: 1_000,
  /** How long a node that has not reached a subscriber's cursor tries to catch up. */
  resumeMs: 3_000,
  watchers: 1_024,
  /** The shortest time between two values of a watched key. */
  watchPauseMs: 250,
  /** The most values that a node sends to all its watchers. */
  watchMessagesPerSecond: 1_000,
  /** The most bytes of large values that are buffered for all watchers. */
  watchBytes: 32 * 1024 * 1024,
  watchHeartbeatMs: 5_000,
  /** The time between two pings to a watcher, which must respond before the next one. */
  watchPingMs: 30_000,
  /** How long a node may fail to catch up, or to prove values, before it ends its watches. */
  watchLagMs: 10_000,
  /** The number of state exports that a node serves at once. */
  exports: 2,
  /** How long a node tries to catch up before an export. */
  exportCatchUpMs: 2_000,
  /** How long a node waits for the reader of an export to accept more of it. */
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
