/**
 * The forms that submit a transaction, partition the network, and start a run with new settings.
 */
import { useState } from 'preact/hooks'
import type { DisplayState, Playback } from './playback.js'

export function SubmitForm({ playback, shown }: { playback: Playback; shown: DisplayState }) {
  const [keys, setKeys] = useState('alice')
  const [text, setText] = useState('')
  const signer = playback.selection.signer ?? 0
  const submit = async (event: Event) => {
    event.preventDefault()
    const isAccepted = await playback.do({ type: 'submit', signer, keys: keys.split(','), text })
    if (isAccepted) playback.play()
  }
  const { n } = shown.scenario
  const isPartitioned = shown.viewModel.cuts.length > 0
  return (
    <form class="submission" onSubmit={submit} aria-label="Submit a transaction">
      <label>
        keys <input value={keys} maxLength={400} onInput={({ currentTarget }) => setKeys(currentTarget.value)} />
      </label>
      <label>
        text{' '}
        <input
          value={text}
          maxLength={200}
          placeholder="anything"
          onInput={({ currentTarget }) => setText(currentTarget.value)}
        />
      </label>
      <label>
        signer{' '}
        <input
          type="number"
          min={0}
          max={n - 1}
          value={signer}
          onInput={({ currentTarget }) => playback.select({ signer: Math.min(n - 1, Number(currentTarget.value)) })}
        />
      </label>
      <button type="submit" class="main">
        Submit
      </button>
      <button
        type="button"
        onClick={() =>
          playback.do(
            isPartitioned
              ? { type: 'heal' }
              : { type: 'part', group: Array.from({ length: Math.floor(n / 2) }, (_, signer) => signer) },
          )
        }
      >
        {isPartitioned ? 'Heal the network' : 'Partition the network'}
      </button>
    </form>
  )
}

const FIELDS = [
  { name: 'n', label: 'signers', type: 'number' },
  { name: 'seed', label: 'seed', type: 'number' },
  { name: 'txs', label: 'random transactions', type: 'number' },
  { name: 'delay', label: 'message delay (ms)', type: 'text' },
  { name: 'deltaMs', label: 'synchrony guard Δ (ms), 0: off', type: 'number' },
  { name: 'tolerance', label: 'tolerance t', type: 'text' },
] as const

export function Settings({ playback, shown }: { playback: Playback; shown: DisplayState }) {
  const { scenario } = shown
  const begin = (event: SubmitEvent) => {
    event.preventDefault()
    const given = new FormData(event.currentTarget as HTMLFormElement)
    const changed = FIELDS.map(({ name, type }) => {
      const typed = String(given.get(name) ?? '')
      return [name, type === 'number' ? Number(typed) : typed]
    })
    const txs = Number(given.get('txs'))
    const scattered = txs > 0 ? { windowMs: 50, contention: 0.5 } : {}
    void playback.request({
      type: 'set',
      scenario: {
        ...scenario,
        ...scattered,
        ...Object.fromEntries(changed),
        topology: given.get('topology') === 'star' ? 'star' : 'tree',
        order: given.get('order') === 'fair' ? 'fair' : 'default',
      },
    })
  }
  return (
    <details class="settings">
      <summary>Settings</summary>
      <form key={shown.address.replace(/&do=.*/, '')} onSubmit={begin}>
        {FIELDS.map(({ name, label }) => (
          <label key={name}>
            <span>{label}</span>
            <input name={name} maxLength={40} required defaultValue={String(scenario[name])} />
          </label>
        ))}
        <label>
          <span>topology</span>
          <select name="topology" defaultValue={scenario.topology}>
            <option value="tree">tree</option>
            <option value="star">star</option>
          </select>
        </label>
        <label>
          <span>order</span>
          <select name="order" defaultValue={scenario.order}>
            <option value="default">default</option>
            <option value="fair">fair</option>
          </select>
        </label>
        <button type="submit">Start a new run</button>
      </form>
    </details>
  )
}
