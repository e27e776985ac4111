// time limit: 600 s
/** Runs `message.test.ts` in full (see `long-run.ts`). */
await import('./message.test.js')
