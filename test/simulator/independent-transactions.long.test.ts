// time limit: 600 s
/** Runs `independent-transactions.test.ts` in full (see `long-run.ts`). */
await import('./independent-transactions.test.js')
