/** The settings of a cluster that an export records, and how those of a new cluster differ. */

import type { ExportHeader } from '../../contract/state-export.js'
import { chosenFanout } from '../../core/model/fanout.js'
import type { Manifest } from '../../core/model/manifest.js'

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

/** The flags that choose a setting. */
const FLAGS: ReadonlyMap<string, string> = new Map([
  ['order', '--order'],
  ['tolerance', '--tolerance'],
  ['deltaMs', '--delta'],
  ['retentionSeconds', '--retention'],
  ['timeBoundMs', '--time-bound'],
  ['tree', '--tree'],
  ['fanout', '--fanout'],
])

/** Returns a sentence for each setting in which a new cluster differs from the exported one. */
export function settingDifferences({ settings }: ExportHeader, manifest: Manifest): string[] {
  if (!settings)
    return [
      'the export does not record the settings of its cluster; compare --order, --retention and the others yourself',
    ]
  const own = new Map(settingsOf(manifest).map(({ name, value }) => [name, value]))
  return settings.flatMap(({ name, value }) => {
    const chosen = own.get(name) ?? 'none'
    const advice = FLAGS.has(name) ? `; to keep it, create the cluster again with ${FLAGS.get(name)}` : ''
    return chosen === value
      ? []
      : [`the setting “${name}” is ${chosen}, but was ${value} in the exported cluster${advice}`]
  })
}
