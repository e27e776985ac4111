// time limit: 600 s
/** Runs `state-recovery.test.ts` in full (see `long-run.ts`). */
await import('./state-recovery.test.js')
