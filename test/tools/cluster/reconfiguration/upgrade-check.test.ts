/** What the reports of four signers, one of which may lie, do to an upgrade. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import {
  type SignerPreparation,
  UpgradeCheck,
} from '../../../../src/lib/tools/cluster/reconfiguration/upgrade-check.js'
import { describeFailedEntries } from '../../../../src/lib/tools/cluster/status/upgrade-progress.js'

function answerOf(state: string, signer: number, keys = ['row']): SignerPreparation {
  const failedEntries = state === 'failing' ? keys.map((key) => ({ key, reason: 'too long' })) : []
  const fields = { name: `s${signer}`, file: '', percent: 50, failedCount: failedEntries.length, failedEntries }
  return { ...fields, state: state as SignerPreparation['state'] }
}

/** Each text has the states of one poll, and the last one repeats. Returns what has happened. */
async function check(polls: string[], { timeoutMs = 3_600_000, obstacle = '', onlyWarns = false, percent = 50 } = {}) {
  const events: string[] = []
  const next = () => (polls.length > 1 ? polls.shift() : polls[0])?.match(/\w+/g) ?? []
  const outcome = await new UpgradeCheck({
    ...{ witnesses: 2, quorum: 3, timeoutMs, onlyWarns, signal: new AbortController().signal },
    timing: { pollMs: 0, progressMs: 0, stragglerMs: 0 },
    poll: async () => next().map((state, signer) => ({ ...answerOf(state, signer), percent })),
    rehearse: async (distrusted) => obstacle || void events.push(`rehearsed without [${distrusted}]`),
    warn: () => events.push('warned'),
    progress() {},
  })
    .confirm()
    .then(
      () => 'ordered',
      ({ code }) => code,
    )
  return [...events, outcome].join(', ')
}

test('an upgrade waits for the preparation, and is refused if an honest signer says that it would fail', async () => {
  const preparing = 'ready preparing preparing preparing'
  assert.is(await check([preparing, 'ready ready ready ready']), 'ordered')
  assert.is(await check([preparing, 'ready ready failing failing']), 'CHECK_FAILED')
})

test('writes that the preparation cannot follow do not prevent an upgrade', async () => {
  const preparing = 'preparing preparing preparing preparing'
  assert.is(await check([preparing], { timeoutMs: 0 }), 'rehearsed without [], warned, ordered')
  assert.is(await check([preparing], { percent: 100 }), 'rehearsed without [], warned, ordered')
})

test('with --skip-rehearsal, the command waits for the preparation, and only warns of a failure', async () => {
  const options = { onlyWarns: true }
  assert.is(await check(['failing failing preparing preparing'], options), 'warned, warned, ordered')
  assert.is(await check(['failing'], options), 'warned, ordered')
  assert.is(await check(['preparing preparing', 'ready ready'], options), 'ordered')
  assert.is(await check([''], options), 'ordered')
})

test('the signers are asked again when the first one has seen a failure', async () => {
  assert.is(await check(['failing ready ready ready', 'failing failing failing failing']), 'CHECK_FAILED')
})

test('one signer cannot stop an upgrade', async () => {
  for (const state of ['failing', 'preparing', 'unable'])
    assert.is(await check([`${state} ready ready ready`]), 'warned, ordered')
  assert.is(await check(['failing']), 'rehearsed without [s0], warned, ordered')
  assert.is(await check(['preparing'], { timeoutMs: 0 }), 'rehearsed without [], warned, ordered')
})

test('one signer cannot spare an upgrade its rehearsal', async () => {
  for (const state of ['', 'ready', 'unneeded']) assert.is(await check([state]), 'rehearsed without [], ordered')
})

test('a failure that appears during the rehearsal causes another one', async () => {
  assert.is(await check(['ready', 'failing']), 'rehearsed without [], rehearsed without [s0], warned, ordered')
})

test('without a rehearsal, a claim that nobody contradicts stops the upgrade', async () => {
  assert.is(await check(['failing'], { obstacle: 'no file' }), 'CHECK_FAILED')
  assert.is(await check([''], { obstacle: 'no file' }), 'warned, ordered')
})

test('one signer cannot hide the failing key behind others', () => {
  const answers = [answerOf('failing', 0, [...'aaabbbccc']), answerOf('failing', 1), answerOf('failing', 2)]
  assert.is(describeFailedEntries(answers)[0], 'the key “row”: too long')
})

test.run()
