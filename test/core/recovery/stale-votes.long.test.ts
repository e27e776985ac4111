// runs in CI
/** Runs `stale-votes.test.ts` with the real limits (see `long-run.ts`). */
await import('./stale-votes.test.js')
