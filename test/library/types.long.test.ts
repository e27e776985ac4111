// time limit: 600 s
/** Runs `types.test.ts` in full (see `long-run.ts`). */
await import('./types.test.js')
