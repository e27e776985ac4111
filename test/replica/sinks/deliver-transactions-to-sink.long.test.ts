// time limit: 600 s
/** Runs `deliver-transactions-to-sink.test.ts` in full (see `long-run.ts`). */
await import('./deliver-transactions-to-sink.test.js')
