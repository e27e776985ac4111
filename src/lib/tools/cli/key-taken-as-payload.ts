/** Notices `--deps KEY KEY`, in which the second key becomes the payload. */
import { MusigError, shellWord } from '../../base/errors.js'
import { excerpt } from '../../base/normalize-user-input.js'
import { parseMachineName } from '../../protocol/machines/state-machine-versions.js'
import { printWarning } from './base-command.js'

/** The built-in state machines that accept only JSON objects. */
const JSON_MACHINES = ['ledger', 'documents']

/**
 * Checks a payload that directly follows the value of `--deps`. Throws `BAD_INPUT` if the state
 * machine takes only JSON and the payload does not even begin like it. Any other state machine may
 * accept the word, so it only warns if the word looks like the key before it.
 */
export function checkPayloadAfterKeys(
  argv: readonly string[],
  payload: string | undefined,
  machine: () => string,
): void {
  const words = argv.flatMap((word) => (word.startsWith('--deps=') ? ['--deps', word.slice('--deps='.length)] : word))
  const keys = words.find((_, i) => words[i - 1] === '--deps' && words[i + 1] === payload)
  if (!payload || keys === undefined || keys === 'auto' || /^\s*[{["]/.test(payload)) return
  const joined = shellWord(excerpt(`${keys.replace(/,$/, '')},${payload}`))
  const advice = `separate keys with a comma and no space, as in --deps ${joined}`
  if (JSON_MACHINES.includes(parseMachineName(machine()).machine))
    throw new MusigError('BAD_INPUT', `“${excerpt(payload)}” would be the payload, but it is not JSON; ${advice}`)
  const [prefix] = /^[^:]+:/.exec(payload) ?? []
  if (keys.endsWith(',') || (prefix !== undefined && keys.startsWith(prefix)))
    printWarning(`“${excerpt(payload)}” is the payload; if it is a key, ${advice}`)
}
