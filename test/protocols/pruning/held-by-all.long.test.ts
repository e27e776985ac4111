// time limit: 600 s
/** Runs `held-by-all.test.ts` in full (see `long-run.ts`). */
await import('./held-by-all.test.js')
