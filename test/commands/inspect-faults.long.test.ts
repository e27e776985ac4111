// time limit: 600 s
/** Runs `inspect-faults.test.ts` in full (see `long-run.ts`). */
await import('./inspect-faults.test.js')
