// time limit: 600 s
/** Runs `evidence.test.ts` in full (see `long-run.ts`). */
await import('./evidence.test.js')
