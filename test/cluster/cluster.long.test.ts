// time limit: 600 s
/** Runs `cluster.test.ts` in full (see `long-run.ts`). */
await import('./cluster.test.js')
