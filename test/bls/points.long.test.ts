// time limit: 600 s
/** Runs `points.test.ts` in full (see `long-run.ts`). */
await import('./points.test.js')
