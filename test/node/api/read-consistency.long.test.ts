// time limit: 600 s
/** Runs `read-consistency.test.ts` in full (see `long-run.ts`). */
await import('./read-consistency.test.js')
