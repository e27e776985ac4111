/**
 * The entry point of the play page, an interactive simulation of the protocol. The URL fragment
 * describes the run.
 */
import { render } from 'preact'
import { useEffect, useMemo, useReducer, useState } from 'preact/hooks'
import { type Arrangement, Stage } from './cluster-view.js'
import { Settings, SubmitForm } from './forms.js'
import { LessonPanel, Lessons } from './lesson-panel.js'
import { Playback } from './playback.js'
import { Controls, listenToKeys } from './playback-controls.js'
import { SignerPanel } from './signer-panel.js'
import type { Show } from './simulation-web-worker.js'
import { Batches, Checks, EventLog, Legend, Logs, OrderDiagram } from './status-panels.js'

/** The worker's source code. The build inlines it, because the page must work as a single file. */
declare const WORKER_SOURCE: string

/**
 * Starts the worker, which runs the simulation or plays the recording that is embedded in the page.
 */
function startWorker(): Worker {
  const worker = new Worker(URL.createObjectURL(new Blob([WORKER_SOURCE], { type: 'text/javascript' })))
  const recorded = document.getElementById('recording')?.textContent
  if (recorded) worker.postMessage({ type: 'show', recording: JSON.parse(recorded) } satisfies Show)
  return worker
}

function App() {
  const [, refresh] = useReducer((count: number) => count + 1, 0)
  const playback = useMemo(() => new Playback(startWorker(), () => refresh(undefined)), [])
  const [arrangement, arrange] = useState<Arrangement>('circle')
  const { shown, error } = playback
  useEffect(() => {
    const open = () => void playback.open(location.hash.slice(1))
    open()
    addEventListener('hashchange', open)
    const unlisten = listenToKeys(playback)
    return () => {
      removeEventListener('hashchange', open)
      unlisten()
    }
  }, [playback])
  const address = shown?.address
  useEffect(() => {
    if (address) history.replaceState(null, '', `#${address}`)
  }, [address])
  if (!shown) return <p role="status">{error ?? 'Starting the signers …'}</p>
  const { viewModel } = shown
  const isRecorded = shown.recorded !== undefined
  // The diagram of arrival times is tall and narrow, so it fits beside the signers.
  const isFair = shown.scenario.order === 'fair'
  const diagram = <OrderDiagram playback={playback} picture={viewModel} />
  return (
    <main class={isFair ? 'fair' : ''}>
      <header>
        <h1>{shown.recorded === undefined ? 'Play with MuSig Paxos' : `Recorded: ${shown.recorded}`}</h1>
        {!isRecorded && <Lessons playback={playback} shown={shown} />}
        <fieldset aria-label="Arrangement">
          {(['circle', 'tree'] as const).map((one) => (
            <button type="button" key={one} aria-pressed={arrangement === one} onClick={() => arrange(one)}>
              {one}
            </button>
          ))}
        </fieldset>
      </header>
      {error && (
        <p class="alarm" role="alert">
          {error}
        </p>
      )}
      {!isRecorded && <LessonPanel playback={playback} shown={shown} />}
      <div class="middle">
        <Stage playback={playback} viewModel={viewModel} arrangement={arrangement} />
        <Controls playback={playback} />
        {!isRecorded && <SubmitForm playback={playback} shown={shown} />}
        {!isFair && diagram}
        <Legend />
        {!isRecorded && <Settings playback={playback} shown={shown} />}
      </div>
      <div class="left">
        <EventLog viewModel={viewModel} isQuiet={shown.isQuiet} />
      </div>
      <div class="right">
        {!isRecorded && <Checks picture={viewModel} />}
        {!isRecorded && <SignerPanel playback={playback} viewModel={viewModel} />}
        {isFair && diagram}
        <Batches playback={playback} viewModel={viewModel} />
        <Logs picture={viewModel} />
      </div>
    </main>
  )
}

const root = document.getElementById('play')
if (root) render(<App />, root)
