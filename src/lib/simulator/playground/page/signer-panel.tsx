/**
 * The panel that shows the selected signer's state, with buttons to kill, disconnect or corrupt it.
 */
import { useEffect, useState } from 'preact/hooks'
import { Card } from '../../../inspect/style/components.js'
import type { UserAction } from '../user-actions.js'
import type { ViewModel } from '../view-model.js'
import type { Playback } from './playback.js'

type AttackChoice = Extract<UserAction, { type: 'lie' }>['lie']

export function SignerPanel({ playback, viewModel }: { playback: Playback; viewModel: ViewModel }) {
  const { signer } = playback.selection
  const strategies = playback.shown?.strategies ?? []
  const [strategy, choose] = useState<AttackChoice>('equivocate')
  // The panel may be far from the signer that was clicked.
  useEffect(() => document.getElementById('signer')?.scrollIntoView({ block: 'nearest' }), [signer])
  const model = viewModel.signers[signer ?? -1]
  if (signer === undefined || !model) return null
  const isUp = model.state === 'up'
  // Cutting off another signer also cuts one link of this one.
  const isCut =
    viewModel.cuts.filter((link) => link.includes(signer)).length >= Math.max(1, viewModel.signers.length - 1)
  const close = (
    <button type="button" onClick={() => playback.select({ signer: undefined })}>
      Close
    </button>
  )
  return (
    <Card id="signer" title={`${signer < viewModel.n ? 'Signer' : 'Peer'} ${signer}`} aside={close}>
      {signer < viewModel.n && (
        <div class="row">
          <button type="button" onClick={() => playback.do({ type: isUp ? 'kill' : 'start', signer })}>
            {isUp ? 'Kill it' : 'Restart it'}
          </button>
          <button
            type="button"
            onClick={() => playback.do(isCut ? { type: 'heal' } : { type: 'part', group: [signer] })}
          >
            {isCut ? 'Restore all links' : 'Cut its links'}
          </button>
          {!model.isByzantine && (
            <span class="segments">
              <button type="button" onClick={() => playback.do({ type: 'lie', signer, lie: strategy })}>
                Make it Byzantine
              </button>
              <select
                aria-label="Attack strategy"
                value={strategy}
                onChange={({ currentTarget }) => choose(strategies[currentTarget.selectedIndex] ?? strategy)}
              >
                {strategies.map((name) => (
                  <option key={name}>{name}</option>
                ))}
              </select>
            </span>
          )}
        </div>
      )}
      <dl class="facts">{viewModel.signerFacts.flatMap(([label, text]) => [<dt>{label}</dt>, <dd>{text}</dd>])}</dl>
    </Card>
  )
}
