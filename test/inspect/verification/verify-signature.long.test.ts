// time limit: 600 s
/** Runs `verify-signature.test.ts` in full (see `long-run.ts`). */
await import('./verify-signature.test.js')
