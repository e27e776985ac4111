// time limit: 600 s
/** Runs `postgres-sink.test.ts` in full (see `long-run.ts`). */
await import('./postgres-sink.test.js')
