// time limit: 2400 s
/** Runs `choose-byzantine-signers.test.ts` in full (see `long-run.ts`). */
await import('./choose-byzantine-signers.test.js')
