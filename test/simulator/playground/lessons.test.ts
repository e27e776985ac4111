// runs in CI
/** The text of each lesson is true of its run, and links to lessons keep working. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { LESSONS } from '../../../src/lib/simulator/playground/lessons.js'
import { Player } from '../../../src/lib/simulator/playground/simulation-player.js'
import type { UserAction } from '../../../src/lib/simulator/playground/user-actions.js'
import { checkLesson, screenOf } from './lesson-claims.js'

for (const lesson of LESSONS)
  test(`${lesson.title}: every step is reached, and shows what its text says`, () => void checkLesson(lesson))

/** Plays a lesson to its end, applies actions, and returns the logs five seconds later. */
function logsAfter(name: string, ...deeds: UserAction[]): string[] {
  const lesson = LESSONS.find((one) => one.name === name)
  assert.ok(lesson)
  const player = checkLesson(lesson)
  for (const deed of deeds) player.handle({ type: 'do', deed })
  let response = player.handle({ type: 'step' })
  const toMs = response.frame.nowMs + 5000
  while (!response.isQuiet && response.frame.nowMs < toMs)
    response = player.handle({ type: 'play', toMs, isBrief: false })
  return screenOf(response).logs
}

test('the experiments that the lessons suggest end as they say', () => {
  const submit: UserAction = { type: 'submit', signer: 0, keys: ['alice'], text: '' }
  const crash = (signer: number): UserAction => ({ type: 'kill', signer })
  assert.equal(logsAfter('one', crash(4), submit), ['T1 T2', 'T1 T2', 'T1 T2', 'T1 T2', 'T1'])
  assert.equal(logsAfter('one', crash(3), crash(4), submit), ['T1', 'T1', 'T1', 'T1', 'T1'])
  assert.equal(logsAfter('dead-root', { type: 'start', signer: 0 }), ['T1', 'T1', 'T1', 'T1', 'T1'])
})

test('the page opens on the tree of lesson 1, and rewinding returns there', () => {
  const player = new Player()
  const opened = player.handle({ type: 'open', address: '' })
  assert.equal([opened.lesson?.name, opened.lesson?.arrangement, opened.lesson?.step], ['one', 'tree', 0])
  for (let i = 0; i < 3; i++) player.handle({ type: 'step' })
  const rewound = player.handle({ type: 'go', position: 0 })
  assert.equal([rewound.frame, rewound.viewModel, rewound.lesson], [opened.frame, opened.viewModel, opened.lesson])
})

test('a link to a lesson of an earlier release never shows a text beside another run', () => {
  const open = (address: string) => new Player().handle({ type: 'open', address })
  const old = 'seed=1&do=0/submit/0/alice/a;0/submit/1/alice/b;0/submit/2/alice/c'
  const { address, lessons } = open(`lesson=cycle&${old}`)
  assert.is(address, lessons.find(({ name }) => name === 'cycle')?.address)
  assert.is(open(`lesson=cycle&${old};5/kill/1`).address, `${old};5/kill/1`)
  assert.is(open(`${address};5/kill/1`).address, `${address};5/kill/1`)
})

test('with many signers, equal rows of the grid are merged and the tally counts every signer', () => {
  const player = new Player()
  player.handle({ type: 'open', address: 'seed=1&n=13&do=0/submit/0/a/x;0/submit/1/a/y;0/submit/2/b/z' })
  player.handle({ type: 'step' })
  const { logs = [], tallies = [] } = player.handle({ type: 'play', toMs: 1000, isBrief: false }).viewModel ?? {}
  assert.ok(logs.length <= 6, 'three batches have six arrival orders')
  assert.is(logs.flatMap(({ signers }) => signers).length, 13)
  assert.equal(
    logs[0]?.logs.map(([key, { length }]) => [key, length]),
    [
      ['a', 2],
      ['b', 1],
    ],
  )
  assert.equal(
    tallies.map(({ names, counts }) => [[...names].sort(), counts[0] + counts[1]]),
    [[['T1', 'T2'], 13]],
  )
})

test.run()
