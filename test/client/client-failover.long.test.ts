// time limit: 900 s
/** Runs `client-failover.test.ts` in full (see `long-run.ts`). */
await import('./client-failover.test.js')
