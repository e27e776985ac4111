// time limit: 600 s
/** Runs `overload.test.ts` in full (see `long-run.ts`). */
await import('./overload.test.js')
