// time limit: 600 s
/** Runs `custom-machine.test.ts` in full (see `long-run.ts`). */
await import('./custom-machine.test.js')
