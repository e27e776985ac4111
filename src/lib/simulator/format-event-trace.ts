/**
 * Formats the trace of a run: one line of JSON per event and effect, in order. The same seed and
 * settings produce the same bytes.
 */

import type { Bls } from '../base/bls/backend.js'
import { toHex } from '../base/bytes.js'
import type { Effect, Event } from '../protocol/core/events-and-effects.js'
import { DEFAULT_SCENARIO, type Scenario } from './scenario.js'

/**
 * One line of a trace. `at` is in virtual milliseconds. `signer` is null for lines that concern the
 * whole run.
 */
export interface TraceLine {
  at: number
  signer: number | null
  /**
   * The type of an event (`message`, `tick`, …) or effect (`send`, `execute`, …), or `durable` or
   * `fault`.
   */
  what: string
  /** The sender of a received message, or the receiver of a sent message. */
  peer?: number
  /** The remaining fields of the event or effect, as plain JSON. */
  data: unknown
}

/** Converts an event to a trace line. */
export function eventLine(at: number, signer: number, event: Event): TraceLine {
  const { type, now: _, ...rest } = event
  if (event.type === 'message')
    return { at, signer, what: 'message', peer: event.from, data: toPlainJson(event.message) }
  return { at, signer, what: type, data: toPlainJson(rest) }
}

/**
 * Converts a released effect to a trace line. A `persist` effect is traced when its record is
 * durable.
 */
export function effectLine(at: number, signer: number, effect: Effect): TraceLine {
  if (effect.type === 'persist') return { at, signer, what: 'durable', data: toPlainJson(effect.record) }
  if (effect.type === 'send') return { at, signer, what: 'send', peer: effect.to, data: toPlainJson(effect.message) }
  const { type, ...rest } = effect
  return { at, signer, what: type, data: toPlainJson(rest) }
}

/**
 * Converts a value to plain JSON: bytes become hex, maps become objects, and a batch is reduced to
 * its identifying fields. Keys are sorted, so that equal values produce equal text.
 */
function toPlainJson(value: unknown): unknown {
  if (value instanceof Uint8Array) return toHex(value)
  if (value instanceof Map) return sorted([...value].map(([key, item]) => [String(key), toPlainJson(item)]))
  if (Array.isArray(value)) return value.map(toPlainJson)
  if (typeof value !== 'object' || value === null) return value
  if ('bytes' in value && 'initiator' in value && 'transactions' in value && Array.isArray(value.transactions)) {
    const { id, initiator, sequence, keys } = value as unknown as {
      id: string
      initiator: number
      sequence: number
      keys: string[]
    }
    return { id, initiator, sequence, keys, transactions: value.transactions.length }
  }
  return sorted(Object.entries(value).map(([key, item]) => [key, toPlainJson(item)]))
}

function sorted(entries: [string, unknown][]): Record<string, unknown> {
  return Object.fromEntries(entries.sort(([a], [b]) => (a < b ? -1 : a > b ? 1 : 0)))
}

/** Serializes a trace line for a trace file. */
export function traceText(line: TraceLine): string {
  return JSON.stringify(line)
}

/** Formats a trace line for display in a terminal. */
export function formatTraceLine({ at, signer, what, peer, data }: TraceLine): string {
  const who = signer === null ? '' : `signer ${signer}`
  const other = peer === undefined ? '' : what === 'send' ? ` to ${peer}` : ` from ${peer}`
  return `${at.toFixed(3).padStart(12)}  ${who.padEnd(11)} ${what}${other} ${summary(data)}`.trimEnd()
}

function summary(data: unknown): string {
  if (typeof data === 'string') return data
  if (typeof data !== 'object' || data === null) return ''
  const inner = flattenFields(data as Record<string, unknown>)
  const parts = Object.entries(inner).flatMap(([key, value]) => {
    if (typeof value === 'string' && /^[0-9a-f]{65,}$/.test(value)) return []
    if (typeof value === 'string' && /^[0-9a-f]{64}$/.test(value)) return [`${key} ${value.slice(0, 8)}`]
    if (typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean')
      return [key === 'type' ? String(value) : `${key} ${value}`]
    if (Array.isArray(value) && value.every((item) => typeof item === 'string'))
      return value.length === 0 ? [] : [`${key} ${value.map((item) => item.slice(0, 8)).join(' ')}`]
    return []
  })
  return parts.join(', ')
}

/** Merges the fields of a nested batch, order or certificate into those of its message. */
function flattenFields(data: Record<string, unknown>): Record<string, unknown> {
  const inner: Record<string, unknown> = {}
  for (const [key, value] of Object.entries(data)) {
    if (
      ['batch', 'order', 'certificate', 'closing', 'fence', 'executed', 'transaction'].includes(key) &&
      typeof value === 'object' &&
      value !== null
    )
      for (const [name, item] of Object.entries(flattenFields(value as Record<string, unknown>)))
        inner[name === 'type' ? `${key} type` : name] ??= item
    else inner[key] = value
  }
  return inner
}

/**
 * Returns the first line of a trace file, from which the run can be replayed. It holds the scenario
 * and, unless signatures are fake, the BLS backend.
 */
export function headerLine(scenario: Scenario, bls: Bls['name'] = 'fake'): TraceLine {
  return { at: 0, signer: null, what: 'scenario', data: { ...scenario, ...(bls === 'fake' ? {} : { bls }) } }
}

/**
 * Reads the scenario and the BLS backend from the first line of a trace. Missing settings get their
 * defaults, except that a trace without a reconfiguration version was written by a release that had
 * only version 1. Returns undefined if the line holds no scenario.
 */
export function scenarioOf(line: TraceLine | undefined): { scenario: Scenario; bls: Bls['name'] } | undefined {
  if (line?.what !== 'scenario' || typeof line.data !== 'object' || line.data === null) return undefined
  const { bls, ...settings } = line.data as Partial<Scenario> & { bls?: unknown }
  const scenario: Scenario = { ...DEFAULT_SCENARIO, reconfigurationVersion: '1', ...settings }
  return { scenario, bls: bls === 'noble' || bls === 'blst' ? bls : 'fake' }
}
