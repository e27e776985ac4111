// time limit: 600 s
// runs in CI
/** Runs `killed.test.ts` in full (see `long-run.ts`). */
await import('./killed.test.js')
