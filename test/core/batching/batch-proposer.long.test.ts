// time limit: 600 s
/** Runs `batch-proposer.test.ts` in full (see `long-run.ts`). */
await import('./batch-proposer.test.js')
