/** Reads the table of findings from docs/simulator.md, so that the manual cannot promise more than is tested. */
import { readFileSync } from 'node:fs'

/** Returns each strategy with its finding (`proved`, `suspected` or `nothing`) among 31 or seven signers. */
export function documentedFindings(n: 31 | 7): [strategy: string, finding: string][] {
  const page = readFileSync(new URL('../../../docs/simulator.md', import.meta.url), 'utf8')
  const [, table = ''] = /### What is found\n.*?\n(\|.*?)\n\n/s.exec(page) ?? []
  return table.split('\n').flatMap((row) => {
    const [, strategies = '', ...findings] = row.split('|')
    const [finding = ''] = findings[n === 31 ? 0 : 1]?.match(/\w+/) ?? []
    return [...strategies.matchAll(/`(.+?)`/g)].map(([, strategy = '']): [string, string] => [strategy, finding])
  })
}
