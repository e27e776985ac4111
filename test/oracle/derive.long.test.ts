// time limit: 600 s
/** Runs `derive.test.ts` in full (see `long-run.ts`). */
await import('./derive.test.js')
