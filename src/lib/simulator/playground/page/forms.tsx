/**
 * The forms that submit a transaction, partition the network, and start a run with new settings.
 */
import { useEffect, useRef, useState } from 'preact/hooks'
import { Card, Notice } from '../../../inspect/style/components.js'
import { SETTINGS_FIELDS } from '../settings-fields.js'
import type { DisplayState, Playback } from './playback.js'

/** An error, which scrolls into view because the control that caused it may be far away. */
export function ErrorNotice({ text }: { text: string }) {
  const element = useRef<HTMLDivElement>(null)
  useEffect(() => element.current?.scrollIntoView({ block: 'nearest' }), [text])
  return (
    <div role="alert" ref={element}>
      <Notice tone="bad">{text}</Notice>
    </div>
  )
}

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
  const group = Array.from({ length: Math.floor(n / 2) }, (_, each) => each)
  return (
    <Card id="submit" title="Submit a transaction">
      <form class="fields" onSubmit={submit}>
        <label>
          Keys <input value={keys} maxLength={400} onInput={({ currentTarget }) => setKeys(currentTarget.value)} />
        </label>
        <label>
          Text <input value={text} maxLength={200} onInput={({ currentTarget }) => setText(currentTarget.value)} />
        </label>
        <label>
          To signer
          <input
            type="number"
            min={0}
            max={n - 1}
            value={signer}
            onInput={({ currentTarget }) => playback.select({ signer: Math.min(n - 1, Number(currentTarget.value)) })}
          />
        </label>
        <div class="row">
          <button type="submit" class={shown.lesson ? '' : 'primary'}>
            Submit
          </button>
          <button type="button" onClick={() => playback.do(isPartitioned ? { type: 'heal' } : { type: 'part', group })}>
            {isPartitioned ? 'Heal the network' : 'Partition the network'}
          </button>
        </div>
      </form>
    </Card>
  )
}

export function Settings({ playback, shown }: { playback: Playback; shown: DisplayState }) {
  const { scenario } = shown
  const begin = (event: SubmitEvent) => {
    event.preventDefault()
    const given = new FormData(event.currentTarget as HTMLFormElement)
    void playback.request({
      type: 'set',
      typed: Object.fromEntries([...given].map(([name, text]) => [name, `${text}`])),
    })
  }
  return (
    <details class="card">
      <summary>Settings</summary>
      <form class="fields" key={shown.address.replace(/&do=.*/, '')} onSubmit={begin}>
        {SETTINGS_FIELDS.map(({ name, label }) => (
          <label key={name}>
            {label}
            <input name={name} maxLength={40} required defaultValue={String(scenario[name])} />
          </label>
        ))}
        <label>
          Topology
          <select name="topology" defaultValue={scenario.topology}>
            <option value="tree">tree</option>
            <option value="star">star</option>
          </select>
        </label>
        <label>
          Order
          <select name="order" defaultValue={scenario.order}>
            <option value="default">default</option>
            <option value="fair">fair</option>
          </select>
        </label>
        {playback.error && playback.isErrorInSettings && <ErrorNotice text={playback.error} />}
        <div>
          <button type="submit">Start a new run</button>
        </div>
      </form>
    </details>
  )
}
