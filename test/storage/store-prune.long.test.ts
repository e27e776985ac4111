// time limit: 600 s
/** Runs `store-prune.test.ts` in full (see `long-run.ts`). */
await import('./store-prune.test.js')
