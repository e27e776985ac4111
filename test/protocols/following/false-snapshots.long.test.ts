// time limit: 600 s
/** Runs `false-snapshots.test.ts` in full (see `long-run.ts`). */
await import('./false-snapshots.test.js')
