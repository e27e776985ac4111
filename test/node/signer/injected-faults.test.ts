/** Temporary link faults end by themselves, and get nobody suspected. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { InjectedFaults } from '../../../src/lib/node/signer/injected-faults.js'
import type { LinkFault } from '../../../src/lib/protocol/contract/signer-set.js'

const SLOW: LinkFault[] = [{ signer: 1, cut: false, delayMs: 50, lossPerMille: 0 }]
const MUTE: LinkFault[] = [{ signer: 2, cut: false, delayMs: 0, lossPerMille: 1000 }]

function setUp() {
  const links = { faults: SLOW as readonly LinkFault[], reopened: [] as number[] }
  const status = { faults: links.faults }
  const timers = new Set<() => void>()
  const transport = {
    setFaults: (faults: readonly LinkFault[]) => void Object.assign(links, { faults }),
    reopen: (signer: number) => void links.reopened.push(signer),
  }
  const setTimer = (_: number, fire: () => void) => {
    timers.add(fire)
    return () => void timers.delete(fire)
  }
  const expire = () => {
    for (const fire of [...timers]) fire()
  }
  return { injected: new InjectedFaults(status, () => transport, { setTimer }), links, status, expire }
}

test('the lasting faults return after temporary ones, and a link that has lost messages opens again', () => {
  const { injected, links, status, expire } = setUp()
  injected.set([], 1000)
  injected.set(MUTE, 1000)
  assert.equal([status.faults, links], [MUTE, { faults: MUTE, reopened: [] }])
  expire()
  assert.equal([status.faults, links], [SLOW, { faults: SLOW, reopened: [2] }])
})

test('neither newer faults nor those of an earlier signer set are restored by an old timer', () => {
  const { injected, status, expire } = setUp()
  injected.set([], 1000)
  injected.set(MUTE)
  expire()
  assert.equal(status.faults, MUTE)
  injected.set(SLOW, 1000)
  injected.forget()
  expire()
  assert.equal(status.faults, [])
})

test('only lateness is excused, and only during temporary faults', () => {
  const { injected, expire } = setUp()
  const excused = () => (['late', 'invalid'] as const).filter((kind) => injected.excuses({ kind }))
  injected.set(MUTE)
  assert.equal(excused(), [])
  injected.set([], 1000)
  assert.equal(excused(), ['late'])
  expire()
  assert.equal(excused(), [])
})

test.run()
