// time limit: 600 s
/** Runs `killed.test.ts` in full (see `long-run.ts`). */
await import('./killed.test.js')
