// time limit: 600 s
/** Runs `jsonl-sink.test.ts` in full (see `long-run.ts`). */
await import('./jsonl-sink.test.js')
