// time limit: 600 s
/** Runs `codec-bytes.test.ts` in full (see `long-run.ts`). */
await import('./codec-bytes.test.js')
