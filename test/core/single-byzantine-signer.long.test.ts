// time limit: 600 s
// runs in CI
/** Runs `single-byzantine-signer.test.ts` in full (see `long-run.ts`). */
await import('./single-byzantine-signer.test.js')
