/**
 * Plays the transcripts in `list-machine.txt`, which explains their form. After an intended change of the
 * machine, this command writes their right side again. Review the difference before you commit it.
 *
 *   node --import tsx test/client/list-machine.test.ts --update
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { MusigError, present, unreachable } from '../../src/lib/base/errors.js'
import type { Endpoint } from '../../src/lib/client/connections/endpoints.js'
import type { ListEffect, ListEvent, SignerView } from '../../src/lib/client/watching/list-events.js'
import { ListMachine } from '../../src/lib/client/watching/list-machine.js'

const TRANSCRIPTS = new URL('list-machine.txt', import.meta.url)
const SPECIFICATION = new URL('../../spec/protocol/watches.md', import.meta.url)
/** The machine uses only the name and the identity of a signer. */
const SIGNERS = ['0', '1', '2', '3'].map((name) => ({ name }) as Endpoint)
const EVENT_WIDTH = 26
const STATE_WIDTH = 12

/** Feeds the lines of one transcript to a new machine. */
class Player {
  /** The changes of state so far, each as in a title. */
  readonly transitions = new Set<string>()
  readonly #machine = new ListMachine({
    path: 'list',
    answer: (values) => values.get('key'),
    startHintsAt: 15_000,
    spread: 0.1,
  })
  #queued: Endpoint[] = []

  /** Returns the line with the state and the effects that its left side leads to. */
  play(line: string): string {
    const [time = '', text = ''] = line.trim().split(/ {2,}/)
    assert.match(time, /^\d+$/, `the line “${line}” must begin with a time and two spaces`)
    const effects = this.#eventsOf(text).flatMap((event) => this.#step(event, Number(time)))
    const columns = [text.padEnd(EVENT_WIDTH), this.#machine.state.padEnd(STATE_WIDTH), formatEffects(effects)]
    return `${time.padStart(6)}  ${columns.join('')}`.trimEnd()
  }

  #step(event: ListEvent, now: number): ListEffect[] {
    const before = this.#machine.state
    const effects = this.#machine.step(event, now)
    this.transitions.add(`${before} to ${this.#machine.state}`)
    return effects
  }

  #eventsOf(text: string): ListEvent[] {
    const signers = (text.match(/\d/g) ?? []).map((index) => present(SIGNERS[Number(index)], `signer ${index}`))
    const page = /\b[A-Z]\b/.exec(text)?.[0]
    const kind = text.replace(/ [A-Z\d]\b/g, '')
    if (kind === 'woken with queued') this.#queued = signers
    const candidates = SIGNERS.map((signer) => ({ signer, rank: 0, isQueued: this.#queued.includes(signer) }))
    const view: SignerView = { candidates, majority: 3, byzantineBound: 1 }
    const error = new MusigError('UNREACHABLE', 'the connection failed')
    const received = (steps: unknown): ListEvent[] =>
      signers.map((signer) => ({ type: 'received', signer, update: { steps, isWhole: true }, view }))
    switch (kind) {
      case 'woken':
      case 'woken with queued':
        return [{ type: 'woken', view }]
      case 'opened':
      case 'heard':
      case 'interrupted':
        return signers.map((signer) => ({ type: kind, signer }))
      case 'failed':
        return signers.map((signer) => ({ type: 'failed', signer, error, view }))
      case 'page from':
        return received([[['key', JSON.stringify(page)]]])
      case 'invalid JSON from':
        return received([[['key', '{']]])
      case 'malformed change from':
        return received([])
      case 'refusal from':
        return received(null)
      case 'read':
        return [{ type: 'read', value: page }]
      case 'hints warned':
        return [{ type: 'hints warned', problem: error }]
      case 'hints recovered':
        return [{ type: 'hints recovered' }]
      default:
        throw new Error(`“${text}” is no event; list-machine.txt lists the events`)
    }
  }
}

/** Joins neighbours of one type, as in `connect 0 1 2`. Only the last request to be woken counts, so it is shown. */
function formatEffects(effects: readonly ListEffect[]): string {
  const lastWake = effects.findLast(({ type }) => type === 'wake')
  const shown = effects.filter((effect) => effect.type !== 'wake' || effect === lastWake)
  const texts = shown.map((effect, i) => {
    if ('signer' in effect && shown[i - 1]?.type === effect.type) return ` ${effect.signer.name}`
    return `${i === 0 ? '' : ', '}${formatEffect(effect)}`
  })
  return texts.join('')
}

function formatEffect(effect: ListEffect): string {
  switch (effect.type) {
    case 'connect':
    case 'leave':
    case 'blame':
      return `${effect.type} ${effect.signer.name}`
    case 'start hints':
      return effect.warning ? 'start hints with the warning' : 'start hints'
    case 'confirmed':
      return `confirmed by ${Array.from(effect.senders, ({ name }) => name).join(' ')}`
    case 'deliver':
      return `deliver ${effect.value}`
    case 'report':
      return effect.problem ? `warn ${effect.problem.code}` : 'report recovery'
    case 'stop hints':
    case 'find signers':
      return effect.type
    case 'wake':
      return `wake ${effect.at}`
    default:
      return unreachable(effect)
  }
}

const isStep = (line: string): boolean => line !== '' && !line.startsWith('#')
const transitionOf = (transcript: string): string => transcript.slice('## '.length, transcript.indexOf(':'))

function play(transcript: string): { text: string; transitions: ReadonlySet<string> } {
  const player = new Player()
  const lines = transcript.split('\n').map((line) => (isStep(line) ? player.play(line) : line))
  return { text: lines.join('\n'), transitions: player.transitions }
}

/** Returns the introduction, and then the transcripts. */
function readSections(): string[] {
  return readFileSync(TRANSCRIPTS, 'utf8').split(/^(?=## )/m)
}

if (process.argv.includes('--update')) {
  const sections = readSections().map((section) => play(section).text)
  writeFileSync(TRANSCRIPTS, sections.join(''))
}

const transcripts = readSections().slice(1)

for (const transcript of transcripts)
  test(transcript.slice('## '.length, transcript.indexOf('\n')), () => {
    const { text, transitions } = play(transcript)
    assert.fixture(text, transcript)
    // An update would otherwise accept a transcript that has lost its point.
    assert.ok(transitions.has(transitionOf(transcript)), 'the transcript lacks the transition of its title')
  })

test('the transcripts cover exactly the transitions of the specification', () => {
  const rows = readFileSync(SPECIFICATION, 'utf8').matchAll(/^\| `(\w+)` \|[^|]+\| (`.+`) \|$/gm)
  const specified = [...rows].flatMap(([, from, targets = '']) =>
    Array.from(targets.matchAll(/`(\w+)`/g), ([, to]) => `${from} to ${to}`),
  )
  assert.equal([...new Set(transcripts.map(transitionOf))].sort(), specified.sort())
})

test.run()
