/** When a node measures its limits, and what it logs about them. */
import { pino } from 'pino'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { type LimitMeasure, LimitMonitor } from '../../../src/lib/node/process/capacity-limit-monitor.js'
import { usageOf } from '../../../src/lib/node/process/capacity-limit-warnings.js'

let now = 0

function monitorOf(...measures: LimitMeasure[]) {
  const logged: { level: number; limit: string; msg: string }[] = []
  const log = pino({}, { write: (line) => void logged.push(JSON.parse(line)) })
  const monitor = new LimitMonitor(measures, log, () => now)
  const checkAfter = (ms: number) => {
    now += ms
    monitor.check()
    return logged.splice(0)
  }
  return { monitor, checkAfter }
}

test('a warning is logged when it begins, once an hour, and when it ends', () => {
  let used = 79
  const { checkAfter } = monitorOf(() => [usageOf('heap', used, 100), usageOf('keys', 1, 100)])
  assert.equal(checkAfter(0), [])
  used = 80
  const [warning, ...others] = checkAfter(10_000)
  assert.equal([warning?.level, warning?.limit, others], [40, 'heap', []])
  assert.match(warning?.msg ?? '', /80 bytes \(80% of 100 bytes\): .*--max-old-space-size/)
  assert.equal(checkAfter(3_000_000), [])
  assert.is(checkAfter(600_000).length, 1)
  used = 10
  assert.equal(
    checkAfter(10_000).map(({ level, limit }) => [level, limit]),
    [[30, 'heap']],
  )
  assert.equal(checkAfter(10_000), [])
})

test('a measure that fails does not hide the others', () => {
  const failing = () => {
    throw new Error('ENOSYS')
  }
  assert.is(monitorOf(failing, () => [usageOf('keys', 1, 2)]).monitor.usage().length, 1)
})

test('frequent requests spend a hundredth of the time on measuring', () => {
  let measured = 0
  const { monitor } = monitorOf(() => {
    now += 10
    measured++
    return []
  })
  for (const end = now + 10_000; now < end; now++) monitor.usage()
  assert.is(measured, 10)
})

test.run()
