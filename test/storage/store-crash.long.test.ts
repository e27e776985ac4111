// time limit: 600 s
// runs in CI
/** Runs `store-crash.test.ts` in full (see `long-run.ts`). */
await import('./store-crash.test.js')
