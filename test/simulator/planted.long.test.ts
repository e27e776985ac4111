// time limit: 600 s
// runs in CI
/** Runs `planted.test.ts` in full (see `long-run.ts`). */
await import('./planted.test.js')
