/** The times that watches and live lists share. */
import { API_LIMITS } from '../../protocol/contract/api-constants.js'

/** After this long without a message, another node is tried. */
export const SILENT_MS = 2 * API_LIMITS.watchHeartbeatMs
/** A connection is given up after this long without a message. Starting again sooner would waste a busy node's work. */
export const DEAD_MS = 30_000
/** The pause before a node that has failed is tried again. */
export const RETRY_MS = 4_000
/** A node that is down refuses a connection sooner than this. An overloaded one drops it later. */
export const SLOW_FAILURE_MS = 2_000
/** `RETRY_MS` grows up to this while a node drops new connections, or the retries would keep it overloaded. */
export const MAX_RETRY_MS = 32_000
/** How long too few nodes may serve a watch before the caller is warned, or a list turns to hints. */
export const WARN_MS = 5_000
