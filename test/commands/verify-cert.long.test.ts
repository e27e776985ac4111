// time limit: 600 s
/** Runs `verify-cert.test.ts` in full (see `long-run.ts`). */
await import('./verify-cert.test.js')
