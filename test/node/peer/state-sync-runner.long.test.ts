// time limit: 600 s
/** Runs `state-sync-runner.test.ts` in full (see `long-run.ts`). */
await import('./state-sync-runner.test.js')
