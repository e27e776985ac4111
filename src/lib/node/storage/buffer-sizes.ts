/**
 * Sizes of caches and buffers, in bytes. A store is correct with any of them, so the simulation of
 * replicas lowers them until a short run exceeds them.
 */
export const BUFFER_SIZES = {
  /** Each of the two halves of the cache of values. */
  valueCacheHalf: 5 * 1024 * 1024,
  /** A batch is stored in pieces of about this many characters of new and overwritten values. */
  valuePiece: 4 * 1024 * 1024,
  /** The same for its receipts. */
  receiptPiece: 1024 * 1024,
  /** The records that a start keeps in memory after verifying them. It reads the rest again. */
  startupRecords: 128 * 1024 * 1024,
  /** An append-only file starts a background write once it has buffered this much. */
  backgroundWrite: 64 * 1024,
  /**
   * From this size on, it writes synchronously. Background writes alone would not limit the buffer,
   * because restoring a store can block the event loop for seconds.
   */
  blockingWrite: 4 * 1024 * 1024,
} as const
