// time limit: 600 s
/** Runs `order-oracle.test.ts` in full (see `long-run.ts`). */
await import('./order-oracle.test.js')
