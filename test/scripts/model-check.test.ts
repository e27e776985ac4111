// time limit: 300 s
// runs in CI
/**
 * Checks the models in spec/: that they cite existing rules, that the table of instances removes
 * every removable rule, and that Spin finds the expected verdicts. CI runs the smallest
 * instance of each model and one removed rule each, and the long test runs all instances.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { INSTANCES } from '../../scripts/model-check/instances.js'
import { checkInstance, DEFAULT_LIMITS, findMissingPrograms, SPEC_FOLDER } from '../../scripts/model-check/spin.js'
import { isLongRun } from '../long-run.js'
import { skipped } from '../skip.js'

const read = (...path: string[]) => readFileSync(join(SPEC_FOLDER, ...path), 'utf8')
const models = [...new Set(INSTANCES.map(({ model }) => model))]

/** Returns the names in the `mtype` declaration that follows a comment with this beginning. */
function namesAfter(model: string, comment: string): string[] {
  const declaration = new RegExp(`/\\* ${comment}[^{]*\\{([^}]*)\\}`).exec(read(`${model}.pml`))
  return (declaration?.[1]?.match(/\w+/g) ?? []).sort()
}

test('every rule that a model cites exists in the specification', () => {
  const specification = readdirSync(join(SPEC_FOLDER, 'protocol')).map((page) => read('protocol', page))
  const rules = new Set(specification.flatMap((text) => text.match(/(?<=^- \*\*)[A-Z]+-\d+/gm) ?? []))
  for (const file of readdirSync(SPEC_FOLDER).filter((name) => /\.(pml|md)$/.test(name))) {
    // The pattern covers both ACCEPT-2 in a comment and the removable rule ACCEPT_2_once.
    const cited = [...read(file).matchAll(/\b(?!D?BALLOTS_)([A-Z]{4,})[-_](\d+)/g)].map(
      ([, page, id]) => `${page}-${id}`,
    )
    assert.ok(cited.length > 0 || ['common.pml', 'simulator.md'].includes(file), file)
    assert.equal(
      cited.filter((id) => !rules.has(id)),
      [],
      file,
    )
  }
})

for (const model of models)
  test(`the instances of ${model} remove each rule, exceed the fault bound and reach each outcome`, () => {
    const own = INSTANCES.filter((instance) => instance.model === model)
    const violated = own.filter(({ expected }) => expected === 'violated')
    assert.equal(violated.flatMap(({ parameters }) => parameters.WITHOUT ?? []).sort(), namesAfter(model, 'The rules'))
    assert.ok(violated.some(({ parameters }) => parameters.WITHOUT === undefined))
    assert.equal([...new Set(own.flatMap(({ outcomes = [] }) => outcomes))].sort(), namesAfter(model, 'The outcomes'))
  })

const selected = INSTANCES.filter(({ isQuick }) => isQuick || isLongRun)
const missing = findMissingPrograms()

if (missing.length > 0) skipped(selected.length + 1, `${missing.join(' and ')} not installed`, 'spin')
else {
  for (const instance of selected)
    test(`${instance.name} is ${instance.expected}`, () => {
      const result = checkInstance(instance)
      assert.ok(result.passed, JSON.stringify(result))
      if (instance.expected !== 'safe') return
      const row = `| \`${instance.name}\` | ${result.states.toLocaleString('en')} |`
      assert.ok(read('README.md').includes(row), `spec/README.md lacks ${row}`)
    })

  test('a search that reaches its depth limit does not pass', () => {
    const [instance] = selected
    assert.ok(instance?.expected === 'safe')
    const { verdict, passed } = checkInstance(instance, { limits: { ...DEFAULT_LIMITS, depth: 30 } })
    assert.equal({ verdict, passed }, { verdict: 'inconclusive', passed: false })
  })
}

test.run()
