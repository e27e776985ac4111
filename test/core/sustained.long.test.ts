// time limit: 600 s
/** Runs `sustained.test.ts` in full (see `long-run.ts`). */
await import('./sustained.test.js')
