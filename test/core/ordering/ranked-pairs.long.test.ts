// time limit: 30 s
/** Runs `ranked-pairs.test.ts` in full (see `long-run.ts`). */
await import('./ranked-pairs.test.js')
