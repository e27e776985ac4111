// time limit: 900 s
/** Runs `operators.test.ts` in full (see `long-run.ts`). */
await import('./operators.test.js')
