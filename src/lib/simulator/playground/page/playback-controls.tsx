/**
 * The playback controls: play, step, back, speed, and a slider over the part of the run played so
 * far.
 */
import { type Playback, SPEEDS } from './playback.js'

export function Controls({ playback }: { playback: Playback }) {
  const { shown, position, isPlaying, msPerSecond } = playback
  const { arrivalCount = 0, frame } = shown ?? {}
  return (
    <fieldset id="controls" class="card row" aria-label="Time">
      <span class="segments">
        <button type="button" onClick={() => playback.go(0)} disabled={position === 0} title="Home">
          Start
        </button>
        <button type="button" onClick={() => playback.step(-1)} disabled={position === 0} title="← one message back">
          Back
        </button>
        <button type="button" class="primary play" onClick={() => playback.toggle()} title="Space">
          {isPlaying ? 'Pause' : 'Play'}
        </button>
        <button type="button" onClick={() => playback.step(1)} title="→ one message forward">
          Step
        </button>
      </span>
      <label title="+ faster, − slower">
        <span class="faint">Speed </span>
        <select
          value={msPerSecond}
          onChange={({ currentTarget }) => playback.faster(currentTarget.selectedIndex - playback.speed)}
        >
          {SPEEDS.map((speed) => (
            <option value={speed}>{speed} ms per second</option>
          ))}
        </select>
      </label>
      <label class="scrub">
        <span class="unseen">Timeline</span>
        <input
          type="range"
          min={0}
          max={Math.max(1, arrivalCount)}
          value={position}
          disabled={arrivalCount === 0}
          aria-valuetext={`${(frame?.nowMs ?? 0).toFixed(1)} ms, message ${position} of ${arrivalCount}`}
          onInput={({ currentTarget }) => playback.go(Number(currentTarget.value))}
        />
        <span>{playback.isSeeking ? 'seeking …' : `${(frame?.nowMs ?? 0).toFixed(1)} ms`}</span>
      </label>
    </fieldset>
  )
}

/**
 * Installs the keyboard shortcuts, which apply outside form fields. Returns a function that removes
 * them.
 */
export function listenToKeys(playback: Playback): () => void {
  const keys: Readonly<Record<string, () => void>> = {
    ' ': () => playback.toggle(),
    ArrowRight: () => playback.step(1),
    ArrowLeft: () => playback.step(-1),
    Home: () => playback.go(0),
    '+': () => playback.faster(1),
    '-': () => playback.faster(-1),
  }
  const pressed = (event: KeyboardEvent) => {
    const { target } = event
    const work = keys[event.key]
    if (!work || event.ctrlKey || event.metaKey || event.altKey) return
    if (target instanceof HTMLElement && target.matches('input, select, textarea, summary, a')) return
    if (event.key === ' ' && target instanceof HTMLButtonElement) return
    event.preventDefault()
    work()
  }
  document.addEventListener('keydown', pressed)
  return () => document.removeEventListener('keydown', pressed)
}
