// time limit: 600 s
/** Runs `subprocess-state-machine.test.ts` in full (see `long-run.ts`). */
await import('./subprocess-state-machine.test.js')
