// time limit: 600 s
/** Runs `certificates.test.ts` in full (see `long-run.ts`). */
await import('./certificates.test.js')
