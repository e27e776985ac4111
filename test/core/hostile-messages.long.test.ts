// time limit: 600 s
/** Runs `hostile-messages.test.ts` in full (see `long-run.ts`). */
await import('./hostile-messages.test.js')
