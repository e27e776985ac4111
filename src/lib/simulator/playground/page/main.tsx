/**
 * The entry point of the play page, an interactive simulation of the protocol. The URL fragment
 * describes the run.
 */
import { render } from 'preact'
import { useEffect, useMemo, useReducer } from 'preact/hooks'
import { Header } from '../../../inspect/style/components.js'
import { ErrorNotice, Settings, SubmitForm } from './forms.js'
import { LessonChoice, LessonPanel } from './lesson-panel.js'
import { LogGrid } from './log-panel.js'
import { NetworkPanel } from './network-panel.js'
import { Playback } from './playback.js'
import { Controls, listenToKeys } from './playback-controls.js'
import { SignerPanel } from './signer-panel.js'
import type { Show } from './simulation-web-worker.js'
import { Batches, Checks, Digests, EventLog, OrderDiagram, Tallies } from './status-panels.js'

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
  return (
    <>
      <Header>
        <h1>{isRecorded ? `Recorded: ${shown.recorded}` : 'Play'}</h1>
        {!isRecorded && <LessonChoice shown={shown} />}
      </Header>
      <main>
        {error && !playback.isErrorInSettings && <ErrorNotice text={error} />}
        <div class="stack">
          {!isRecorded && <LessonPanel playback={playback} shown={shown} />}
          {!isRecorded && <Checks viewModel={viewModel} />}
          {!isRecorded && <SubmitForm playback={playback} shown={shown} />}
          <EventLog viewModel={viewModel} isQuiet={shown.isQuiet} />
        </div>
        <div class="stack">
          <NetworkPanel playback={playback} shown={shown} />
          <Controls playback={playback} />
          <OrderDiagram playback={playback} viewModel={viewModel} />
          <Digests viewModel={viewModel} />
          {!isRecorded && <Settings playback={playback} shown={shown} />}
        </div>
        <div class="stack">
          {!isRecorded && <SignerPanel playback={playback} viewModel={viewModel} />}
          {!isRecorded && <LogGrid rows={viewModel.logs} />}
          <Tallies viewModel={viewModel} />
          <Batches playback={playback} viewModel={viewModel} />
        </div>
      </main>
    </>
  )
}

const root = document.getElementById('play')
if (root) render(<App />, root)
