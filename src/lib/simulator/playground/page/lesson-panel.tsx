/** The choice of a lesson, and the panel that shows its current step. */
import { useLayoutEffect } from 'preact/hooks'
import { Card } from '../../../inspect/style/components.js'
import type { DisplayState, Playback } from './playback.js'

export function LessonChoice({ shown: { lesson, lessons } }: { shown: DisplayState }) {
  const free = 'seed=1'
  return (
    <select
      aria-label="Lesson"
      value={lessons.find(({ name }) => name === lesson?.name)?.address ?? free}
      onChange={({ currentTarget }) => location.assign(`#${currentTarget.value}`)}
    >
      {lessons.map(({ title, address }, i) => (
        <option value={address}>
          Lesson {i + 1}: {title}
        </option>
      ))}
      <option value={free}>Free play</option>
    </select>
  )
}

export function LessonPanel({ playback, shown: { lesson, lessons } }: { playback: Playback; shown: DisplayState }) {
  // While the run plays, the network is the place to look.
  const pointsTo = lesson && (playback.isPlaying ? 'network' : lesson.pointsTo)
  useLayoutEffect(() => {
    const panel = document.getElementById(pointsTo ?? '')
    panel?.classList.add('pointed')
    panel?.scrollIntoView({ block: 'nearest' })
    return () => panel?.classList.remove('pointed')
  }, [pointsTo, lesson?.name, lesson?.step])
  if (!lesson) return <Ideas />
  const next = lessons[lessons.findIndex(({ name }) => name === lesson.name) + 1]
  const isOver = lesson.step === lesson.steps - 1
  const proceed = () => (isOver ? location.assign(`#${next?.address ?? 'seed=1'}`) : playback.play())
  return (
    <Card id="lesson" title={lesson.title}>
      <div class="stack" aria-live="polite">
        {lesson.says.map((text) => (
          <p key={text}>{text}</p>
        ))}
      </div>
      <div class="row">
        <button type="button" class="primary" aria-disabled={playback.isPlaying} onClick={proceed}>
          {isOver ? (next ? 'Next lesson' : 'Free play') : 'Continue'}
        </button>
        <small>
          Step {lesson.step + 1} of {lesson.steps}
        </small>
      </div>
    </Card>
  )
}

/** Suggests experiments when no lesson is selected. */
function Ideas() {
  return (
    <Card id="ideas" title="Free play">
      <ul>
        <li>Submit a transaction, and follow it through the tree.</li>
        <li>Select a signer to kill it, cut its links or make it Byzantine.</li>
        <li>Partition the network. Does either side have a quorum?</li>
        <li>Share the URL: it replays all your actions.</li>
      </ul>
    </Card>
  )
}
