/**
 * The two spellings of a sandbox engine in the name of a state machine (SANDBOX-14). Stored manifests, steps and
 * exports spell every engine as `quickjs1`, and tell the real one by an offset that is added to the stack budget.
 * Commands still write that spelling, because nodes and clients of 0.10.0 refuse a step with the other.
 */
import type { SandboxBudgets, SandboxEngine } from '../sandbox-budgets.js'

/** In KiB, and in descending order. */
export const STACK_OFFSETS: Readonly<Record<SandboxEngine, number>> = {
  quickjs4: 4_000_000,
  quickjs3: 3_000_000,
  quickjs2: 2_000_000,
  quickjs1: 0,
}

/** Reads the name of a sandboxed file in either spelling. Returns undefined for any other name. */
export function parseEngineName(
  name: string,
): { digest: string; engine: SandboxEngine; sandbox: SandboxBudgets } | undefined {
  const [, digest, written, steps, memory, stack] =
    /^(sha256:[0-9a-f]+)\/(quickjs[1-4])-(\d+)-(\d+)-(\d+)\/keyed$/.exec(name) ?? []
  if (digest === undefined) return undefined
  const byOffset = Object.entries(STACK_OFFSETS).find(([, offset]) => written === 'quickjs1' && Number(stack) > offset)
  const [engine, offset] = byOffset ?? [written, 0]
  const sandbox = { steps: Number(steps), memoryMiB: Number(memory), stackKiB: Number(stack) - offset }
  return { digest, engine: engine as SandboxEngine, sandbox }
}
