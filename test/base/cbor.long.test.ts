// time limit: 600 s
/** Runs `cbor.test.ts` in full (see `long-run.ts`). */
await import('./cbor.test.js')
