// time limit: 600 s
/** Runs `query.test.ts` in full (see `long-run.ts`). */
await import('./query.test.js')
