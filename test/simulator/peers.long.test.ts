// time limit: 600 s
/** Runs `peers.test.ts` in full (see `long-run.ts`). */
await import('./peers.test.js')
