// time limit: 600 s
/** Runs `saturation-benchmark.test.ts` in full (see `long-run.ts`). */
await import('./saturation-benchmark.test.js')
