// time limit: 600 s
// runs in CI
/** Runs `lost-disks.test.ts` in full (see `long-run.ts`). */
await import('./lost-disks.test.js')
