// time limit: 600 s
/** Runs `learner-alone.test.ts` in full (see `long-run.ts`). */
await import('./learner-alone.test.js')
