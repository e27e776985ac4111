/**
 * Checks the models in spec/ with Spin, one search at a time (spec/README.md). Words select the
 * instances whose name contains one of them. Exits with 1 if a verdict is not the expected one, and
 * with 2 if the check cannot run.
 *
 *   npm run model-check -- [WORD…] [--list] [--trace] [--json]
 */
import { parseArgs } from 'node:util'
import { INSTANCES } from './instances.js'
import { checkInstance, findMissingPrograms, type Result } from './spin.js'

function formatResult({ name, passed, verdict, detail, states, seconds, missingOutcomes, trace = [] }: Result): string {
  const found = `${verdict}${detail === null ? '' : ` (${detail})`}, ${states.toLocaleString('en')} states, ${seconds} s`
  const unreached = missingOutcomes.length > 0 ? `; never reached: ${missingOutcomes.join(', ')}` : ''
  return [`${passed ? 'ok    ' : 'FAILED'} ${name}: ${found}${unreached}`, ...trace].join('\n         ')
}

function main(): number {
  const flag = { type: 'boolean', default: false } as const
  const { values, positionals: words } = parseArgs({
    options: { json: flag, list: flag, trace: flag },
    allowPositionals: true,
  })
  const instances = INSTANCES.filter(({ name }) => words.length === 0 || words.some((word) => name.includes(word)))
  if (instances.length === 0) throw new Error(`no instance matches ${words.join(' or ')}; --list shows their names`)
  if (values.list) {
    const lines = instances.map(({ name, expected }) => `${name}: ${expected}`)
    console.log(values.json ? JSON.stringify({ instances }) : lines.join('\n'))
    return 0
  }
  const missing = findMissingPrograms()
  if (missing.length > 0)
    throw new Error(`cannot run ${missing.join(' and ')}; on Debian, install the packages spin, gcc and libc6-dev`)
  const results = instances.map((instance) => {
    const result = checkInstance(instance, { withTrace: values.trace })
    console[values.json ? 'error' : 'log'](formatResult(result))
    return result
  })
  const failed = results.filter(({ passed }) => !passed).length
  const summary = `${results.length - failed} of ${results.length} instances have the expected verdict`
  console.log(values.json ? JSON.stringify({ passed: failed === 0, results }) : summary)
  return failed === 0 ? 0 : 1
}

try {
  process.exitCode = main()
} catch (error) {
  console.error(error instanceof Error ? error.message : error)
  process.exitCode = 2
}
