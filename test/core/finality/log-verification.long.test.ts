// time limit: 600 s
/** Runs `log-verification.test.ts` in full (see `long-run.ts`). */
await import('./log-verification.test.js')
