// time limit: 600 s
/** Runs `report.test.ts` in full (see `long-run.ts`). */
await import('./report.test.js')
