// time limit: 900 s
// runs in CI
// alone
/** Runs `signer-process-entry-point.test.ts` in full (see `long-run.ts`). */
await import('./signer-process-entry-point.test.js')
