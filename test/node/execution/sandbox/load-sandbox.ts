/** Loads a module into the sandbox, in the test's own thread. */
import { utf8 } from '../../../../src/lib/base/bytes.js'
import { Sandbox } from '../../../../src/lib/node/execution/sandbox/sandbox.js'
import type { KeyedStateMachine } from '../../../../src/lib/protocol/machines/keyed-state-machine.js'
import { QUICKJS4_RULES } from '../../../../src/lib/protocol/machines/state-machine-versions.js'

export function loadSandbox(
  source: string,
  { budgets = '', version = QUICKJS4_RULES, print = (_text: string) => {} } = {},
): Sandbox {
  const content = utf8(`import 'musig:sandbox?${budgets}'\n${source}`)
  function abort(error: unknown): never {
    throw new Error(`aborted: ${error}`)
  }
  return new Sandbox({ file: 'test', content, version }, { print, abort })
}

/** Returns a function that evaluates code in a call of a module with this top level. */
export function evaluator(topLevel = '', options: Parameters<typeof loadSandbox>[1] = {}): (code: string) => unknown {
  const { exports } = loadSandbox(`${topLevel}\nexport const query = (code) => eval(code)`, options)
  return (code) => (exports as Required<KeyedStateMachine>).query(code, new Map())
}
