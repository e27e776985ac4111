// time limit: 600 s
/** Runs `sim.test.ts` in full (see `long-run.ts`). */
await import('./sim.test.js')
