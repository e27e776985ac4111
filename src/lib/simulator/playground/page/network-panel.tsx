/** The panel around the main view of the play page, with the choice of layout and the legend. */

import { useEffect, useState } from 'preact/hooks'
import { thresholdsText } from '../../../inspect/batch/score.js'
import { OUTLINES } from '../../../inspect/drawing/svg-primitives.js'
import { Badge, Card, Notice } from '../../../inspect/style/components.js'
import { FAST_PATH_STYLES, MESSAGE_STYLES } from '../message-styles.js'
import type { ViewModel } from '../view-model.js'
import { faultOf, Stage } from './cluster-view.js'
import type { DisplayState, Playback } from './playback.js'

export function NetworkPanel({ playback, shown: { viewModel, lesson } }: { playback: Playback; shown: DisplayState }) {
  const [chosen, choose] = useState<string>()
  useEffect(() => choose(undefined), [lesson?.name])
  const arrangement = chosen ?? lesson?.arrangement ?? 'circle'
  const aside = (
    <>
      {viewModel.cuts.length > 0 && <Badge tone="bad">Partitioned</Badge>}
      <fieldset class="segments" aria-label="Arrangement">
        {['Circle', 'Tree'].map((name) => (
          <button
            type="button"
            aria-pressed={arrangement === name.toLowerCase()}
            onClick={() => choose(name.toLowerCase())}
          >
            {name}
          </button>
        ))}
      </fieldset>
    </>
  )
  return (
    <Card id="network" title={`${viewModel.n} signers, ${thresholdsText(viewModel)}`} aside={aside}>
      {viewModel.quorumLoss && (
        <div role="status">
          <Notice tone="bad">{viewModel.quorumLoss}</Notice>
        </div>
      )}
      <Stage playback={playback} viewModel={viewModel} isTree={arrangement === 'tree'} />
      <Legend viewModel={viewModel} />
    </Card>
  )
}

/** Explains the kinds of messages and the faults that have occurred so far. */
function Legend({ viewModel: { marks, signers, batches, meant } }: { viewModel: ViewModel }) {
  const styles = MESSAGE_STYLES.filter((_, mark) => FAST_PATH_STYLES.includes(mark) || marks.includes(mark))
  const faults = new Map(signers.flatMap((signer) => faultOf(signer) ?? []).map(({ sign, word }) => [sign, word]))
  const selected = batches.find(({ id }) => id === meant)
  return (
    <ul class="legend" aria-label="Legend">
      {styles.map(({ name, shape }) => {
        const [style, outline] = OUTLINES[shape]
        return (
          <li key={name}>
            <svg viewBox="-1.4 -1.4 2.8 2.8" class={style} aria-hidden="true">
              {outline === '' ? <circle r="1" /> : <path d={outline} />}
            </svg>
            {name}
          </li>
        )
      })}
      {[...faults].map(([sign, word]) => (
        <li key={sign} class="fault">
          <b class="bad">{sign}</b> {word}
        </li>
      ))}
      {selected && <li>Lines and rings: tree and progress of {selected.name}</li>}
    </ul>
  )
}
