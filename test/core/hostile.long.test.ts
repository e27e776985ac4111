// time limit: 600 s
/** Runs `hostile.test.ts` in full (see `long-run.ts`). */
await import('./hostile.test.js')
