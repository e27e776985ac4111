// time limit: 600 s
/** Runs `inspect-live.test.ts` in full (see `long-run.ts`). */
await import('./inspect-live.test.js')
