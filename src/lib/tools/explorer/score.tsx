/** Shows an ordering score on a web page, with the words and the bar of the other views. */
import type { BatchScore } from '../../inspect/batch/diagram-data.js'
import { describeScore, scoreSentence } from '../../inspect/batch/score.js'

/** A score with its bar and its explanation. */
export function Score({ of }: { of: BatchScore }) {
  const { percent, votes, threshold } = describeScore(of)
  return (
    <div class="score">
      <strong>
        <small>score</small> {percent}
      </strong>
      <Bar of={of} />
      <p>
        {votes}; {threshold}
      </p>
    </div>
  )
}

/** A score for a table. Its explanation is a tooltip. */
export function ShortScore({ of }: { of: BatchScore }) {
  return (
    <span title={scoreSentence(of)}>
      <Bar of={of} /> {describeScore(of).percent}
    </span>
  )
}

function Bar({ of }: { of: BatchScore }) {
  const { agreeing, counted, n, fastQuorum } = of
  const share = (signers: number) => `${((100 * signers) / n).toFixed(2)}%`
  return (
    <svg class="bar" aria-hidden="true">
      <rect class="uncounted" y="20%" height="60%" width="100%" />
      <rect class="warn" y="20%" height="60%" width={share(counted)} />
      <rect class={describeScore(of).isEnough ? 'good' : 'info'} y="20%" height="60%" width={share(agreeing)} />
      <line x1={share(fastQuorum)} x2={share(fastQuorum)} y1="0" y2="100%" />
    </svg>
  )
}
