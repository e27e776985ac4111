// time limit: 600 s
/** Runs `tx.test.ts` in full (see `long-run.ts`). */
await import('./tx.test.js')
