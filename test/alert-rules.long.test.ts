// time limit: 900 s
/** Runs `alert-rules.test.ts` in full (see `long-run.ts`). */
await import('./alert-rules.test.js')
