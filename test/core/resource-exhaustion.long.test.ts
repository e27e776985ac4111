// time limit: 600 s
/** Runs `resource-exhaustion.test.ts` in full (see `long-run.ts`). */
await import('./resource-exhaustion.test.js')
