// time limit: 600 s
/** Runs `drawings.test.ts` in full (see `long-run.ts`). */
await import('./drawings.test.js')
