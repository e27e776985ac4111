/** Chooses the rules under which a keyed file runs after an upgrade or a repair. */

import {
  compatibleName,
  earlierKeyedName,
  engineIn,
  hasPortableRules,
  keyedName,
  parseMachineName,
  QUICKJS3_RULES,
} from '../../../protocol/machines/state-machine-versions.js'
import type { Manifest } from '../../../protocol/model/manifest.js'
import type { MachineStep } from '../../../protocol/model/state-machine-steps.js'

/** Returns the name for a step, given the file's `newest` name. An upgrade takes the newest rules, and a repair keeps them. */
export function chooseKeyedRules(
  { type, machine: newest }: Pick<MachineStep, 'type' | 'machine'>,
  manifest: Manifest,
): string {
  if (type === 'upgrade') return newest
  const { machine: digest, sandbox } = parseMachineName(newest)
  // A repair keeps the state, so one that enters the sandbox takes the last engine without
  // grants. Values that clients have chosen could otherwise become grants (GRANT-8).
  const version = engineIn(manifest.machine) ? parseMachineName(manifest.machine).version : QUICKJS3_RULES
  if (sandbox) return compatibleName(keyedName(digest, sandbox, version))
  if (!hasPortableRules(newest) || hasPortableRules(manifest.machine)) return newest
  return earlierKeyedName(newest, manifest.machine)
}
