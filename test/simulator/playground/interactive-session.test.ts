// runs in CI
/**
 * Interactive runs: the same URL gives the same run, rewinding changes nothing, and without user
 * actions a run equals that of `musig sim run`.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Session } from '../../../src/lib/simulator/playground/interactive-session.js'
import { LESSONS } from '../../../src/lib/simulator/playground/lessons.js'
import {
  DEFAULT_PLAY_SCENARIO,
  formatFragment,
  parseFragment,
} from '../../../src/lib/simulator/playground/shareable-simulation-url.js'
import { describeSigner } from '../../../src/lib/simulator/playground/signer-details.js'
import { Player } from '../../../src/lib/simulator/playground/simulation-player.js'
import { buildViewModel } from '../../../src/lib/simulator/playground/view-model.js'
import { type FinalOrder, finalOrder } from '../../../src/lib/simulator/read-final-order.js'
import type { Scenario } from '../../../src/lib/simulator/scenario.js'
import { historyOf } from '../../../src/lib/simulator/set-up-simulation.js'
import { simulate } from '../../../src/lib/simulator/simulate.js'

function orderOfRun(scenario: Scenario): FinalOrder | undefined {
  let order: FinalOrder | undefined
  simulate(scenario, { history: (history) => (order = finalOrder(history)) })
  return order
}

/** Plays until no more messages are sent. */
function playedOut(session: Session): FinalOrder {
  for (let moments = 0; session.step(); moments++) assert.ok(moments < 20_000, 'it comes to rest')
  return finalOrder(historyOf(session.run))
}

test('a run without user actions has the order, certificates and digests of the simulator', () => {
  for (const settings of [
    { seed: 1, txs: 6, contention: 0.9 },
    { seed: 4, n: 7, txs: 5, contention: 1, hotKeys: 1, crashes: 1, restarts: 1 },
    { seed: 9, n: 7, txs: 5, contention: 1, liars: 1, lie: 'equivocate', deltaMs: 100 },
  ]) {
    const scenario = { ...DEFAULT_PLAY_SCENARIO, windowMs: 50, ...settings }
    const order = playedOut(new Session(scenario))
    assert.ok(order.batches.length > 0)
    assert.equal(order, orderOfRun(scenario))
  }
})

test('a vote that is withheld or invalid does not count, and a decided batch has a quorum', () => {
  const batchAfter = (actions: string) => {
    const { scenario, acts } = parseFragment(`seed=1&do=${actions};0/submit/0/alice/a`)
    const session = new Session(scenario, acts)
    session.advance(3000)
    return buildViewModel(session, {}).batches[0]
  }
  for (const strategy of ['silent', 'withhold', 'boast']) {
    const { arrived, wait, decided } = batchAfter(`0/lie/3/${strategy};0/kill/4`) ?? {}
    assert.equal([arrived?.count, decided], [3, null], strategy)
    assert.match(wait ?? '', 'signer 3 (Byzantine) and signer 4 (down)', strategy)
    const live = batchAfter(`0/lie/3/${strategy}`)
    assert.equal([live?.arrived.count, live?.wait], [4, undefined], strategy)
  }
})

test('a URL replays all actions, and rewinding shows the same events again', () => {
  const player = new Player()
  player.handle({ type: 'open', address: '#seed=5&n=4' })
  player.handle({ type: 'do', deed: { type: 'submit', signer: 1, keys: ['a/b;c', '100 %'], text: '</script>&do=' } })
  for (let i = 0; i < 5; i++) player.handle({ type: 'step' })
  player.handle({ type: 'do', deed: { type: 'kill', signer: 2 } })
  player.handle({ type: 'do', deed: { type: 'part', group: [0, 1] } })
  player.handle({ type: 'step' })
  player.handle({ type: 'do', deed: { type: 'heal' } })
  player.handle({ type: 'do', deed: { type: 'start', signer: 2 } })
  player.handle({ type: 'do', deed: { type: 'lie', signer: 3, lie: 'flip' } })
  player.handle({ type: 'do', deed: { type: 'submit', signer: 0, keys: ['a/b;c'], text: '' } })
  let end = player.handle({ type: 'step' })
  while (!end.isQuiet) end = player.handle({ type: 'step' })
  assert.ok((end.viewModel?.order.batches.length ?? 0) >= 2)
  const early = player.handle({ type: 'go', position: 3 })
  assert.is(early.position, 3)
  assert.ok(early.arrivalCount > 10)
  let again = player.handle({ type: 'go', position: end.position })
  assert.equal([again.frame, again.viewModel], [end.frame, end.viewModel])
  const other = new Player()
  again = other.handle({ type: 'open', address: end.address })
  while (!again.isQuiet) again = other.handle({ type: 'step' })
  assert.equal(again.viewModel, end.viewModel)
  assert.is(again.address, end.address)
})

test('the user can rewind at once to messages that arrived during playback', () => {
  const player = new Player()
  player.handle({ type: 'open', address: 'seed=1&do=0/submit/0/alice/a' })
  // Playback skips the time before the first message.
  player.handle({ type: 'play', toMs: 0, isBrief: true })
  const { position: place, arrivalCount: moments } = player.handle({ type: 'play', toMs: 30, isBrief: true })
  assert.ok(place > 2)
  assert.is(place, moments)
})

test('during playback, only the response that ends it includes the full diagram', () => {
  const player = new Player()
  let answer = player.handle({ type: 'open', address: 'seed=1&do=0/submit/0/alice/a' })
  for (let i = 0; !answer.isQuiet; i++) {
    assert.ok(i < 2000, 'it comes to rest')
    answer = player.handle({ type: 'play', toMs: answer.frame.nowMs + 0.5, isBrief: true })
    assert.is(answer.viewModel !== undefined, answer.isQuiet)
  }
})

test('an invalid URL is rejected with the part that is wrong, and the current run is kept', () => {
  for (const [address, wrong] of [
    ['n=0', /n is 0/],
    ['n=4000', /1 to 255 signers/],
    ['n=five', /n is “five”/],
    ['color=red', /color/],
    ['delay=slow', /“slow” is not a valid delay/],
    ['do=1/kill/5', /must name a signer from 0 to 4/],
    ['do=0.3/heal', /a multiple of 0.125 ms/],
    ['do=2/heal;1/heal', /is earlier than the one before it/],
    ['do=1/submit/0//x', /needs a key/],
    ['do=1/submit/0/%ff/x', /is not valid URL encoding/],
    ['do=1/lie/0/badly', /unknown attack strategy “badly”/],
    ['do=1/dance/0', /is not a known action/],
  ] as const)
    assert.throws(() => parseFragment(address), wrong)
  const player = new Player()
  const { address } = player.handle({ type: 'open', address: 'seed=8&n=4' })
  assert.throws(() => player.handle({ type: 'open', address: 'n=0' }))
  assert.throws(() => player.handle({ type: 'do', deed: { type: 'kill', signer: 4 } }))
  assert.is(player.handle({ type: 'go', position: 0 }).address, address)
  assert.is(formatFragment(parseFragment(address)), address)
})

test('the page says when too few signers run or reach each other', () => {
  const lossAfter = (actions: string) =>
    new Player().handle({ type: 'open', address: `#seed=1&do=${actions}` }).viewModel?.quorumLoss
  assert.is(lossAfter('0/kill/1'), null)
  assert.match(lossAfter('0/kill/1;0/kill/2') ?? '', 'No quorum: 3 of 5 signers are running, and a decision needs 4.')
  assert.match(lossAfter('0/kill/1;0/part/2') ?? '', 'the largest connected group has 3 of 5 signers')
  assert.is(lossAfter('0/part/0,1;0/heal'), null)
})

test('the panel of a caught liar begins with the two statements that contradict each other', () => {
  const { scenario, acts } = parseFragment(LESSONS.find(({ name }) => name === 'liar')?.run ?? '')
  const session = new Session(scenario, acts)
  playedOut(session)
  const [liar = -1] = session.watcher.provablyFaulty.keys()
  const [verdict, first, second] = describeSigner(session, liar)
  assert.is(verdict?.[0], 'Provably faulty')
  const [one, other] = [first, second].map((fact) => /: (T.+) arrived before (T.+)$/.exec(fact?.[1] ?? '')?.slice(1))
  assert.ok(one, String(first))
  assert.equal(one, other?.toReversed())
})

test.run()
