// time limit: 600 s
/** Runs `record-pruning.test.ts` in full (see `long-run.ts`). */
await import('./record-pruning.test.js')
