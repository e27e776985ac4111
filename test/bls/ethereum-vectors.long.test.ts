// time limit: 600 s
/** Runs `ethereum-vectors.test.ts` in full (see `long-run.ts`). */
await import('./ethereum-vectors.test.js')
