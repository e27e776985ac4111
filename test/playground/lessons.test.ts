/** Each lesson reaches all its steps, one after the other, and ends as its last step says. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { LESSONS } from '../../src/lib/playground/lessons.js'
import { Player, type PlayerResponse } from '../../src/lib/playground/simulation-player.js'

/** Plays a lesson as the page does, and returns the player's response at each step. */
function learnt(name: string): PlayerResponse[] {
  const player = new Player()
  const lesson = LESSONS.find((one) => one.name === name)
  let answer = player.handle({ type: 'open', address: `lesson=${name}&${lesson?.run}` })
  const steps = [answer]
  for (let asked = 0; steps.length < (lesson?.steps.length ?? 0); asked++) {
    assert.ok(asked < 20_000 && !answer.isQuiet, `${name} goes on after step ${steps.length}`)
    answer = player.handle({ type: 'play', toMs: answer.frame.nowMs + 0.5, isBrief: false })
    if (answer.lesson?.step === steps.length) steps.push(answer)
  }
  return steps
}

const brokenIn = ({ viewModel: picture }: PlayerResponse): string[] =>
  picture?.checks.flatMap(({ name, broken }) => (broken.length > 0 ? [name] : [])) ?? []

for (const { name, title, steps } of LESSONS)
  test(`${title}: every step is reached, and the invariants hold`, () => {
    const answers = learnt(name)
    const times = answers.map(({ frame }) => frame.nowMs)
    console.log(name, times.map(Math.round).join())
    assert.is(new Set(times).size, steps.length, 'no two steps come at once')
    const last = answers.at(-1)
    assert.equal(last && brokenIn(last), name === 'half-off' ? ['All honest signers agree on the order'] : [])
  })

test('a transaction that was submitted twice is executed once, and the list marks the skipped copy', () => {
  const { viewModel: picture } = learnt('dead-root').at(-1) ?? {}
  assert.equal(
    picture?.batches.map(({ name, isRepeated }) => [name, isRepeated]),
    [
      ['T1', false],
      ['T1 (try 2)', true],
    ],
  )
})

test('the same attack overtakes the victim T1 on a default cluster, and fails on a fair one', () => {
  const orderIn = (name: string) =>
    learnt(name)
      .at(-1)
      ?.viewModel?.logs.map(({ logs }) => logs)
  assert.equal(orderIn('front-run'), [[{ key: 'book', batches: ['T2', 'T1'] }]])
  assert.equal(orderIn('fair-order'), [[{ key: 'book', batches: ['T1+T2'] }]])
})

test('the lesson on fair order shows the arrivals and the majority times to which it points', () => {
  const [, , proposed, executed] = learnt('fair-order').map(({ viewModel }) => viewModel)
  assert.equal(
    proposed?.signers.map(({ labels }) => labels?.saw),
    ['T1 T2', 'T1 T2', '', 'T1 T2', 'T1 T2', 'T2 T1', 'T1 T2'],
  )
  assert.match(executed?.why ?? '', 'T1 comes before T2 because a majority (4 of 7 signers) had it 6 ms earlier')
  assert.ok(executed?.lines.some(({ text }) => text.endsWith('a majority had T1 at 61 ms, and T2 at 67 ms.')))
})

test.run()
