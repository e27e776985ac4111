/**
 * Reads the statement with which a module asks for the sandbox (protocol/sandbox.md,
 * *Declaration*). It is an import that Node cannot resolve, so the module never runs outside.
 */
import { shorten } from '../../../base/bytes.js'
import { MusigError } from '../../../base/errors.js'
import type { SandboxBudgets } from '../../../protocol/machines/sandbox-budgets.js'

export const DEFAULT_BUDGETS: SandboxBudgets = { steps: 200_000_000, memoryMiB: 32, stackKiB: 1024 }
export const MAX_BUDGETS: SandboxBudgets = { steps: 2_000_000_000, memoryMiB: 256, stackKiB: 4096 }
const MIN_BUDGETS: SandboxBudgets = { steps: 1_000_000, memoryMiB: 1, stackKiB: 64 }

interface DeclaredModule {
  budgets: SandboxBudgets
  /** The module with spaces in place of the declaration, so that all positions stay the same. */
  source: string
}

/** Returns undefined for a module without a declaration. Throws `BAD_INPUT` for invalid budgets. */
export function readDeclaration(content: Uint8Array, file: string): DeclaredModule | undefined {
  // Like Node's own loader, this drops a byte order mark and replaces invalid UTF-8.
  const text = new TextDecoder().decode(content)
  const start = firstStatementIn(text)
  const [statement, , settings] = /^import[ \t]*(['"])musig:sandbox(?:\?([^'"\n]*))?\1/.exec(text.slice(start)) ?? []
  if (statement === undefined) return undefined
  return {
    budgets: { ...DEFAULT_BUDGETS, ...(settings && readBudgets(settings, file)) },
    source: text.slice(0, start) + ' '.repeat(statement.length) + text.slice(start + statement.length),
  }
}

function firstStatementIn(text: string): number {
  const spaceOrComment = /\s+|(?:\/\/|^#!).*|\/\*[\s\S]*?\*\//y
  let start = 0
  while (spaceOrComment.test(text)) start = spaceOrComment.lastIndex
  return start
}

function readBudgets(settings: string, file: string): Partial<SandboxBudgets> {
  const budgets: Partial<SandboxBudgets> = {}
  for (const setting of settings.split('&')) {
    const invalid = (advice: string) =>
      new MusigError('BAD_INPUT', `${file} has the invalid sandbox budget “${shorten(setting, 40)}”; ${advice}`)
    const [name = ''] = setting.split('=', 1)
    if (!isBudget(name)) throw invalid('the budgets are steps, memoryMiB and stackKiB')
    if (name in budgets) throw invalid(`set ${name} only once`)
    const digits = setting.slice(name.length + 1)
    const [value, min, max] = [Number(digits), MIN_BUDGETS[name], MAX_BUDGETS[name]]
    if (!/^\d+$/.test(digits) || value < min || value > max)
      throw invalid(`${name} must be a whole number from ${min} to ${max}`)
    budgets[name] = value
  }
  return budgets
}

function isBudget(name: string): name is keyof SandboxBudgets {
  return Object.hasOwn(DEFAULT_BUDGETS, name)
}
