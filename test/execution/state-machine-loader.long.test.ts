// time limit: 900 s
/** Runs `state-machine-loader.test.ts` in full (see `long-run.ts`). */
await import('./state-machine-loader.test.js')
