/**
 * What the text of each lesson step claims, as assertions on what the page displays at that step.
 * If a change to the protocol breaks a claim, `scripts/generators/find-lesson-seed.ts` finds a seed
 * for which the text is true again.
 */
import * as assert from 'uvu/assert'
import { reportsOf } from '../../../src/lib/protocol/model/fair-order.js'
import { Session } from '../../../src/lib/simulator/playground/interactive-session.js'
import type { Lesson } from '../../../src/lib/simulator/playground/lessons.js'
import { MESSAGE_STYLES } from '../../../src/lib/simulator/playground/message-styles.js'
import { parseFragment } from '../../../src/lib/simulator/playground/shareable-simulation-url.js'
import { Player, type PlayerResponse } from '../../../src/lib/simulator/playground/simulation-player.js'

/** Summarizes a response in the words of the page. */
export function screenOf({ viewModel, frame, address }: PlayerResponse) {
  if (!viewModel) throw new Error('the response has no view model')
  const honest = viewModel.logs.filter(({ isByzantine }) => !isByzantine)
  const { signers } = viewModel
  const where = (holds: (signer: (typeof signers)[number]) => boolean) =>
    signers.flatMap((signer, i) => (holds(signer) ? [i] : []))
  return {
    ...viewModel,
    nowMs: frame.nowMs,
    /** The receivers of the messages in flight that have this kind and label, as in `Vote T1`. */
    receivers: (what: string) =>
      frame.flights
        .filter(({ mark, label }) => `${MESSAGE_STYLES[mark]?.name} ${label}`.trim() === what)
        .map(({ to }) => to),
    clients: viewModel.clients.map(({ name, signers, status }) => `${name} to ${signers.join()} ${status}`),
    received: honest.map(({ received }) => received.join(' ')),
    logs: honest.map(({ logs }) => logs.flatMap(([, batches]) => batches).join(' ')),
    tallies: viewModel.tallies
      .map(
        ({ names, counts, verdict, isOverruled }) =>
          `${names.join('>')} ${counts.join(':')} ${isOverruled ? 'overruled' : verdict}`,
      )
      .sort(),
    decided: viewModel.batches.map(({ decided }) => decided),
    byzantine: where(({ isByzantine }) => isByzantine),
    faulty: where(({ isConvicted }) => isConvicted),
    down: where(({ state }) => state === 'down'),
    broken: viewModel.checks.flatMap(({ name, broken }) => (broken.length > 0 ? [name] : [])),
    /** Replays the run up to this step, for claims about what the page does not display. */
    replay() {
      const { scenario, acts } = parseFragment(address)
      const session = new Session(scenario, acts)
      session.advance(frame.nowMs)
      return session
    },
  }
}

type Screen = ReturnType<typeof screenOf>

const times = (count: number, text: string) => Array<string>(count).fill(text)
const sorted = (texts: readonly string[]) => [...texts].sort()
const HALVES = [...times(2, 'T1 T2'), ...times(2, 'T2 T1')]
const CYCLE = ['T1>T2 5:2 no quorum', 'T2>T3 5:2 no quorum']

const CLAIMS: Record<string, readonly ((screen: Screen) => void)[]> = {
  one: [
    (s) => assert.equal([s.parents.length, s.clients, s.receivers('Proposal T1').length], [5, ['T1 to 0 waiting'], 2]),
    (s) => assert.ok(s.signers.every(({ part }) => part === 'voted') && s.receivers('Vote T1').length > 0),
    (s) => assert.equal([s.quorum, s.decided], [4, ['fast']]),
    (s) => assert.ok(s.receivers('Certificate T1').length > 0 && s.clients[0] === 'T1 to 0 confirmed'),
    (s) => assert.equal(s.logs, times(5, 'T1')),
  ],
  rivals: [
    (s) => assert.equal(s.clients, ['T1 to 0 waiting', 'T2 to 2 waiting']),
    (s) => assert.equal(sorted(s.received), [...times(2, 'T1 T2'), ...times(3, 'T2 T1')]),
    (s) => assert.equal([s.tallies, s.quorum, s.decided], [['T2>T1 3:2 no quorum'], 4, [null, null]]),
    (s) => assert.equal(s.decided, [0, 0]),
    (s) => assert.equal(s.logs, times(5, 'T2 T1')),
  ],
  'dead-root': [
    (s) => assert.equal(s.clients, ['T1 to 0 waiting']),
    (s) => assert.equal([s.down, s.decided, s.receivers('Proposal T1').length > 0], [[0], [null], true]),
    (s) => {
      assert.ok(s.receivers('Recovery T1').length > 1)
      assert.match(s.clients[0] ?? '', /T1 to [1-4] waiting/)
    },
    (s) => assert.equal([s.decided, s.logs, s.receivers('Order T1').length > 0], [[null, 'fast'], times(5, ''), true]),
    (s) => {
      assert.equal([s.received.slice(1), s.logs], [times(4, 'T1 T1 (try 2)'), ['', ...times(4, 'T1')]])
      assert.equal(
        s.batches.map(({ isRepeated }) => isRepeated),
        [false, true],
      )
    },
  ],
  cycle: [
    (s) => assert.equal([s.n, s.clients.length], [7, 3]),
    (s) => assert.equal(s.tallies, [...CYCLE, 'T3>T1 4:3 no quorum']),
    (s) => assert.equal([s.quorum, s.decided], [6, [0, 0, 0]]),
    (s) => {
      assert.equal([s.tallies, s.logs], [[...CYCLE, 'T3>T1 4:3 overruled'], times(7, 'T1 T2 T3')])
      // The decided values count all seven votes, so the rule worked on the numbers on the screen.
      const { executed = [] } = s.replay().run.world.recorder.signers[0] ?? {}
      assert.equal(
        executed.map(({ value }) => value.tallies?.m),
        [7, 7, 7],
      )
    },
  ],
  liar: [
    (s) => assert.equal([s.byzantine, s.batches.length], [[3], 2]),
    (s) => assert.ok(s.faulty.length === 0 && s.receivers('Vote T1').length > 0 && s.receivers('Vote T2').length > 0),
    (s) => assert.ok(s.lines.some(({ text }) => /signer 3 is faulty: its votes .* contradict each other/.test(text))),
    (s) => assert.equal([s.faulty, new Set(s.logs).size, s.replay().run.manifest.asyncByzantineBound], [[3], 1, 0]),
  ],
  'half-off': [
    (s) => assert.equal([s.n, s.byzantine, s.clients], [7, [4, 5, 6], ['T1 to 6 waiting', 'T2 to 3 waiting']]),
    (s) => {
      assert.equal([sorted(s.received), s.replay().run.manifest.asyncByzantineBound], [HALVES, 1])
      assert.ok(s.lines.some(({ text }) => /^Signer [456] takes over/.test(text)))
      assert.not.ok(s.lines.some(({ text }) => text.includes('timed out')))
    },
    (s) => assert.equal(s.faulty, [4, 5, 6]),
    (s) => assert.equal(sorted(s.logs), HALVES),
  ],
  'half-on': [
    (s) => assert.equal([s.n, s.byzantine, s.replay().scenario.deltaMs], [7, [4, 5, 6], 50]),
    (s) => assert.ok(s.nowMs > 2000 && s.batches.every(({ ballot, decided }) => ballot === 0 && decided === null)),
    (s) => assert.ok(['T1', 'T2'].some((name) => s.receivers(`Guard notice ${name}`).length === 6)),
    (s) => assert.equal([s.logs.length, new Set(s.logs).size], [4, 1]),
  ],
  'front-run': [
    (s) => assert.equal([s.byzantine, s.batches], [[2], []]),
    (s) =>
      assert.equal(
        [s.clients, s.batches[0]?.name, new Set(s.receivers('Proposal T2')).size],
        [['T1 to 2 waiting'], 'T2', 6],
      ),
    (s) => assert.equal(s.tallies, ['T2>T1 6:0 quorum']),
    (s) => assert.equal([s.logs, s.faulty], [times(6, 'T2 T1'), []]),
  ],
  'fair-order': [
    (s) => assert.equal([s.byzantine, s.clients], [[2], ['T1 to 0,1,2,3,4,5,6 waiting']]),
    (s) => assert.equal([s.receivers('Relay T2').length, s.receivers('Arrival report').length], [6, 6]),
    (s) => assert.equal([sorted(s.received), s.batches[0]?.root], [[...times(5, 'T1 T2'), 'T2 T1'], 2]),
    (s) => {
      assert.equal(s.logs, times(6, 'T1+T2'))
      const [, firstMs, secondMs] = /T1 at (\d+) ms, and T2 at (\d+) ms/.exec(s.batches[0]?.majorityTimes ?? '') ?? []
      assert.ok(Number(firstMs) < Number(secondMs))
      const batch = s
        .replay()
        .signers.get(0)
        ?.journal.get(s.meant ?? '')?.batch
      assert.equal(batch && reportsOf(batch)?.find(({ signer }) => signer === 2)?.txIds, batch?.txIds.slice(1))
    },
  ],
}

/**
 * Plays a lesson as the page does, and throws at the first claim that is false. Returns the player
 * at the last step.
 */
export function checkLesson(lesson: Lesson): Player {
  const player = new Player([lesson])
  const claims = CLAIMS[lesson.name] ?? []
  assert.is(claims.length, lesson.steps.length, 'every step has claims')
  let response = player.handle({ type: 'open', address: `lesson=${lesson.name}` })
  let previousMs = -1
  for (const [step, claim] of claims.entries()) {
    while (response.lesson?.step !== step) {
      assert.ok(!response.isQuiet && response.frame.nowMs < 60_000, `step ${step + 1} is reached`)
      response = player.handle({ type: 'play', toMs: response.frame.nowMs + 20, isBrief: true })
    }
    const screen = screenOf(response)
    assert.ok(screen.nowMs > previousMs, 'no two steps come at once')
    previousMs = screen.nowMs
    const isSplit = lesson.name === 'half-off' && step === claims.length - 1
    assert.equal(screen.broken, isSplit ? ['Honest signers agree on the order'] : [])
    claim(screen)
  }
  return player
}
