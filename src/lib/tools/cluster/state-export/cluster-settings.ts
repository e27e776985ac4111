/** The settings of a cluster that an export records, and what a new cluster keeps of them. */

import type { ExportHeader } from '../../../protocol/contract/state-export.js'
import { chosenFanout } from '../../../protocol/model/fanout.js'
import type { Manifest } from '../../../protocol/model/manifest.js'
import type { OrderMode } from '../order-mode.js'

/** Lists the settings under their names in a manifest. `none` stands for an absent field. */
export function settingsOf(manifest: Manifest): NonNullable<ExportHeader['settings']> {
  const { n, tolerance, deltaMs, order, retentionSeconds, timeBoundMs, priority, tree, window, timing, test } = manifest
  return Object.entries({
    order: order ?? 'default',
    signers: n,
    tolerance: `${tolerance.a}/${tolerance.b}`,
    ...{ deltaMs, retentionSeconds, timeBoundMs, priority, window, test },
    tree: tree.strategy,
    fanout: chosenFanout(manifest),
    ...timing,
  }).map(([name, value]) => ({ name, value: String(value ?? 'none') }))
}

/** The rules on which an application relies. For the two numbers, 0 means off. */
interface Rules {
  order?: OrderMode | undefined
  retentionSeconds?: number | undefined
  timeBoundMs?: number | undefined
}

/** Returns the chosen rules, and those of the exported cluster where the user has chosen none. */
export function inheritRules(chosen: Rules, exported: Pick<ExportHeader, 'settings'> | undefined): Rules {
  const recorded = (name: string) => exported?.settings?.find((setting) => setting.name === name)?.value ?? ''
  const order = chosen.order ?? (recorded('order') === 'fair' ? 'fair' : undefined)
  const timeBoundMs = readCount(recorded('timeBoundMs'))
  // Fair order needs a time bound, so it gets the default one if the exported cluster had none.
  const needsDefaultBound = order === 'fair' && timeBoundMs === 0
  return {
    order,
    retentionSeconds: chosen.retentionSeconds ?? readCount(recorded('retentionSeconds')),
    timeBoundMs: chosen.timeBoundMs ?? (needsDefaultBound ? undefined : timeBoundMs),
  }
}

function readCount(value: string): number | undefined {
  if (value === 'none') return 0
  return /^\d+$/.test(value) ? Number(value) : undefined
}

/** Returns a sentence for each setting in which a new cluster differs from the exported one. */
export function settingDifferences({ settings }: ExportHeader, manifest: Manifest): string[] {
  if (!settings)
    return [
      'the export does not record the settings of its cluster; compare --order, --retention and the others yourself',
    ]
  const own = new Map(settingsOf(manifest).map(({ name, value }) => [name, value]))
  return settings.flatMap(({ name, value }) => {
    const chosen = own.get(name) ?? 'none'
    return chosen === value ? [] : [`the setting “${name}” is ${chosen}, but was ${value} in the exported cluster`]
  })
}
