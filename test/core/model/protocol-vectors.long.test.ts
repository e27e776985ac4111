// time limit: 600 s
/** Runs `protocol-vectors.test.ts` in full (see `long-run.ts`). */
await import('./protocol-vectors.test.js')
