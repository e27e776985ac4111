// time limit: 900 s
/** Runs `verify-evidence.test.ts` in full (see `long-run.ts`). */
await import('./verify-evidence.test.js')
