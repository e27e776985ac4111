// time limit: 600 s
/** Runs `garbage-collector.test.ts` in full (see `long-run.ts`). */
await import('./garbage-collector.test.js')
