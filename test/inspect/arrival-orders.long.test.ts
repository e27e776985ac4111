// time limit: 600 s
/** Runs `arrival-orders.test.ts` in full (see `long-run.ts`). */
await import('./arrival-orders.test.js')
