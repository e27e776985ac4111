// time limit: 900 s
/** Runs `key-derivation.test.ts` in full (see `long-run.ts`). */
await import('./key-derivation.test.js')
