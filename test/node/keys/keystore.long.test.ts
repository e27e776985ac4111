// time limit: 600 s
/** Runs `keystore.test.ts` in full (see `long-run.ts`). */
await import('./keystore.test.js')
