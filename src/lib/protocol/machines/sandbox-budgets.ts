/** The engine and the budgets of an application in the sandbox (protocol/sandbox.md). */

/** An engine never changes. The earlier ones have known faults, and remain for their histories. */
export type SandboxEngine = 'quickjs1' | 'quickjs2' | 'quickjs3' | 'quickjs4'

/** What one call may use, or what it has used. */
export interface SandboxBudgets {
  steps: number
  memoryMiB: number
  stackKiB: number
}

/** These texts are in receipts, so they must never change. */
const UNITS = { steps: 'steps', memoryMiB: 'MiB of memory', stackKiB: 'KiB of stack' }

/** Ends a call in the sandbox. The message is the reason in the receipt. */
export class BudgetExceeded extends Error {
  constructor(
    readonly budget: keyof SandboxBudgets,
    budgets: SandboxBudgets,
  ) {
    super(`the state machine exceeded its budget of ${budgets[budget]} ${UNITS[budget]}`)
  }
}

export function describeBudgets({ steps, memoryMiB, stackKiB }: SandboxBudgets): string {
  return `${steps} ${UNITS.steps}, ${memoryMiB} ${UNITS.memoryMiB} and ${stackKiB} ${UNITS.stackKiB}`
}
