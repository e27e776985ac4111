// time limit: 600 s
/** Runs `fast-restart-checkpoints.test.ts` in full (see `long-run.ts`). */
await import('./fast-restart-checkpoints.test.js')
