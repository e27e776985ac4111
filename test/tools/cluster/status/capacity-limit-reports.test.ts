/** How `cluster status` reads the limits that nodes report, and words its warnings. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { LIMIT_RULES, usageOf } from '../../../../src/lib/node/process/capacity-limit-warnings.js'
import {
  findLimitWarnings,
  limitLines,
  openPageLines,
  readLimits,
} from '../../../../src/lib/tools/cluster/status/capacity-limit-reports.js'

const NOW = Date.parse('2030-01-01T12:00:00Z')
const GIB = 2 ** 30

/** Nodes that respond with these reports. An undefined report stands for an earlier release. */
function nodes(...reports: unknown[]) {
  return reports.map((report, index) => ({ index, state: 'ready', limits: readLimits(report) }))
}

function linesOf(...reports: unknown[]): string[] {
  return limitLines(findLimitWarnings(nodes(...reports), [], NOW))
}

const disk = (used: number, max = 20) => usageOf('disk-space', used * GIB, max * GIB)

test('a warning names the nodes, the highest value and the way out', () => {
  const warnings = findLimitWarnings(nodes([disk(16)], [disk(15.9)], [disk(18.5)], [disk(17)]), nodes([disk(16)]), NOW)
  assert.equal(limitLines(warnings), [
    'warning from signer 2: the disk of the store has 18.5 GiB in use (92% of 20 GiB); also reported by signers 0,3 and peer 0',
    `  ${LIMIT_RULES['disk-space'].advice}`,
  ])
})

test('the watchers and pages are those of the signer with the least room, and an idle cluster has no line', () => {
  const report = (watchers: number, max: number, pages: number) => [
    usageOf('watchers', watchers, max),
    usageOf('pushed-pages', pages, 4096),
  ]
  assert.equal(openPageLines(nodes(report(1500, 2048, 1600), undefined, report(900, 1008, 950))), [
    'Watchers: 900 of 1,008 at the fullest signer (signer 2)',
    'Pushed pages: 1,600 of 4,096 at the fullest signer (signer 0)',
  ])
  assert.equal(openPageLines(nodes(report(0, 2048, 0), undefined)), [])
})

test('a large disk causes a warning only when less than 10 GiB is free', () => {
  assert.equal(linesOf([disk(989, 1000)]), [])
  assert.is(linesOf([disk(991, 1000)]).length, 2)
})

test('a blocker is named, with the time since which it has blocked', () => {
  assert.equal(linesOf([usageOf('pruning-blocked', 599, 600, 'signer 1')]), [])
  assert.is(
    linesOf([usageOf('pruning-blocked', 5400, 600, 'sink “audit”')])[0],
    'warning from signer 0: sink “audit” has blocked pruning for 1.5 h (since 2030-01-01T10:30:00Z)',
  )
})

test('older nodes and evicted signers cause no warning', () => {
  assert.equal(linesOf(undefined, [disk(1)]), [])
  const evicted = nodes([disk(20)]).map((node) => ({ ...node, state: 'evicted' }))
  assert.equal(findLimitWarnings(evicted, [], NOW), [])
})

test('names that are not limits cause no warning', () => {
  const entries = ['constructor', 'later-limit', '__proto__', 'A\n'].map((name) => ({ name, used: 2, max: 1 }))
  assert.is(readLimits(entries)?.length, 2)
  assert.equal(linesOf(entries), [])
})

test('a Byzantine report is bounded, is printed as text, and crowds out no other warning', () => {
  const blocked = (subject: string, used: number) => usageOf('pruning-blocked', used, 600, subject)
  const flood = Array.from({ length: 10_000 }, (_, i) =>
    blocked(`${i}\u001b[2J\n\u202e${'x'.repeat(1000)}`, Number.MAX_SAFE_INTEGER),
  )
  assert.is(readLimits(flood)?.length, 256)
  const lines = linesOf(flood, [disk(19), blocked('signer 3', 700)], [blocked('signer 3', 700)])
  assert.is(lines.length, 9)
  for (const line of lines) assert.ok(line.length < 250 && !/\p{C}/u.test(line), line)
  assert.match(lines[0] ?? '', 'signer 3 has blocked pruning')
  assert.match(lines.at(-2) ?? '', 'warning from signer 1: the disk')
})

test('after an eviction, a warning names the blocking signer by its number', () => {
  const limits = [{ name: 'pruning-blocked', subject: 'signer 4', used: 9000, max: 600 }]
  const [warning] = findLimitWarnings([{ index: 5, seat: 4, state: 'ready', limits }], [], 0)
  assert.match(warning?.message ?? '', /^signer 5 has blocked/)
})

test.run()
