/**
 * Validates deployment files against the schemas of their deployment targets, taken from packages.
 * Unlike Kubernetes itself, its schema accepts unknown fields. Each field is therefore shown to be
 * known by checking that the schema rejects an invalid value for it.
 */
import { DCLinter } from 'dclint'
import { StatefulSet } from 'kubernetes-models/apps/v1'
import { NetworkPolicy } from 'kubernetes-models/networking.k8s.io/v1'
import { PodDisruptionBudget } from 'kubernetes-models/policy/v1'
import { Service } from 'kubernetes-models/v1'

const KINDS = { NetworkPolicy, PodDisruptionBudget, Service, StatefulSet }
/** A value that no field accepts. */
const NONSENSE = [[null]]

/** The errors that the Compose schema reports for a file. */
export function composeFaults(file: string): string[] {
  const results: { messages: { rule: string; message: string }[] }[] = new DCLinter({
    rules: {},
    exclude: [],
    quiet: true,
    debug: false,
  }).lintFiles([file], false)
  if (results.length === 0) throw new Error(`${file} was not looked at`)
  return results.flatMap(({ messages }) =>
    messages.flatMap(({ rule, message }) => (rule.startsWith('invalid') || rule === 'unknown-error' ? [message] : [])),
  )
}

/** The errors that the Kubernetes schemas report for an object. */
export function kubernetesFaults(object: { kind: string }): string[] {
  const Kind = KINDS[object.kind as keyof typeof KINDS]
  const faultIn = (changed: object): string | undefined => {
    try {
      new Kind(changed as never).validate()
      return undefined
    } catch (error) {
      return String(error)
    }
  }
  const fault = faultIn(object)
  if (fault !== undefined) return [fault]
  return pathsIn(object).flatMap((path) => (faultIn(spoiledAt(object, path)) ? [] : [`unknown: ${path.join('.')}`]))
}

function pathsIn(value: unknown): string[][] {
  if (typeof value !== 'object' || value === null) return []
  return Object.entries(value).flatMap(([name, inner]) => [[name], ...pathsIn(inner).map((path) => [name, ...path])])
}

function spoiledAt(object: object, path: readonly string[]): object {
  const copy = structuredClone(object)
  const [last = '', ...before] = path.toReversed()
  const parent = before.reduceRight(
    (inner, name) => inner[name] as Record<string, unknown>,
    copy as Record<string, unknown>,
  )
  parent[last] = NONSENSE
  return copy
}
