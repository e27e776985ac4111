// time limit: 600 s
/** Runs `state-sync.test.ts` in full (see `long-run.ts`). */
await import('./state-sync.test.js')
