// time limit: 600 s
// runs in CI
/** Runs `cluster.test.ts` in full (see `long-run.ts`). */
await import('./cluster.test.js')
