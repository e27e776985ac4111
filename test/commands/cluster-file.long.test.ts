// time limit: 600 s
/** Runs `cluster-file.test.ts` in full (see `long-run.ts`). */
await import('./cluster-file.test.js')
