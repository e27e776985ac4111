// time limit: 900 s
/** Runs `busiest-signer.test.ts` in full (see `long-run.ts`). */
await import('./busiest-signer.test.js')
