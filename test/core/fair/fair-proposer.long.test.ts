// time limit: 600 s
/** Runs `fair-proposer.test.ts` in full (see `long-run.ts`). */
await import('./fair-proposer.test.js')
