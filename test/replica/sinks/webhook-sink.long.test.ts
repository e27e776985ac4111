// time limit: 600 s
/** Runs `webhook-sink.test.ts` in full (see `long-run.ts`). */
await import('./webhook-sink.test.js')
