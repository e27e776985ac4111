// time limit: 900 s
/** Runs `retention.test.ts` in full (see `long-run.ts`). */
await import('./retention.test.js')
