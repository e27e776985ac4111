// time limit: 600 s
/** Runs `leveldb-record-store.test.ts` in full (see `long-run.ts`). */
await import('./leveldb-record-store.test.js')
