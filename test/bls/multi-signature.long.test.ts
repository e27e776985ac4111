// time limit: 600 s
/** Runs `multi-signature.test.ts` in full (see `long-run.ts`). */
await import('./multi-signature.test.js')
