// time limit: 900 s
/** Runs `files.test.ts` in full (see `long-run.ts`). */
await import('./files.test.js')
