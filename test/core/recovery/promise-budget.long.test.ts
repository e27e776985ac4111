// time limit: 600 s
/** Runs `promise-budget.test.ts` in full (see `long-run.ts`). */
await import('./promise-budget.test.js')
