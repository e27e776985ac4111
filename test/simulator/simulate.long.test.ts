// time limit: 600 s
/** Runs `simulate.test.ts` in full (see `long-run.ts`). */
await import('./simulate.test.js')
