// time limit: 900 s
/** Runs `client.test.ts` in full (see `long-run.ts`). */
await import('./client.test.js')
