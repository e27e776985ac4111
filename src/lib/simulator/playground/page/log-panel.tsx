/** The grid of logs: a row for each signer, and a column for each position. */

import { signerRanges } from '../../../inspect/drawing/signer-numbers.js'
import { Card } from '../../../inspect/style/components.js'
import type { LogRow } from '../log-grid.js'
import { Chip } from './status-panels.js'

/** A single log is drawn with at least this many positions. */
const MIN_POSITIONS = 3

export function LogGrid({ rows }: { rows: readonly LogRow[] }) {
  const keys = [...new Set(rows.flatMap(({ logs }) => logs.map(([key]) => key)))].sort()
  const group = (title: string, lists: (readonly string[])[], least: number) => {
    const length = Math.max(least, ...lists.map((list) => list.length))
    return { title, lists, positions: Array.from({ length }, (_, i) => i) }
  }
  const logsOf = (key?: string) => rows.map(({ logs }) => logs.find(([other]) => other === key)?.[1] ?? [])
  const arrivals = rows.map(({ received }) => received)
  const groups = [
    group('Received', arrivals, 0),
    ...(keys.length === 0 ? [group('Log', [], MIN_POSITIONS)] : []),
    ...keys.map((key) => group(`Log of ${key}`, logsOf(key), keys.length === 1 ? MIN_POSITIONS : 1)),
  ].filter(({ positions }) => positions.length > 0)
  return (
    <Card id="logs" title="Logs">
      <div class="wide" {...{ tabindex: 0 }}>
        <table>
          <thead>
            <tr>
              <th scope="col" rowSpan={2}>
                Signer
              </th>
              {groups.map(({ title, positions }) => (
                <th scope="colgroup" class="first" colSpan={positions.length}>
                  {title}
                </th>
              ))}
            </tr>
            <tr>
              {groups.map(({ positions }) =>
                positions.map((i) => (
                  <th scope="col" class={i === 0 ? 'first' : ''}>
                    {i + 1}
                  </th>
                )),
              )}
            </tr>
          </thead>
          <tbody>
            {rows.map(({ signers, isByzantine }, row) => (
              <tr key={signers[0]}>
                <th scope="row">{signerRanges(signers)}</th>
                {isByzantine ? (
                  <td class="first" colSpan={groups.flatMap(({ positions }) => positions).length}>
                    <span class="bad">Byzantine</span>
                  </td>
                ) : (
                  groups.map(({ title, lists, positions }) =>
                    positions.map((i) => (
                      <td class={i === 0 ? 'first' : ''}>
                        <Chip name={lists[row]?.[i] ?? ''} isLight={title === 'Received'} />
                      </td>
                    )),
                  )
                )}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
    </Card>
  )
}
