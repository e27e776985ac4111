/**
 * The state behind `useSubmit`, under seeded mixes of clicks, lost messages, reloads and unmounts in several
 * components. The application is a model that remembers the id of each success, and time is virtual.
 */
import { setImmediate as settle } from 'node:timers/promises'
import fc from 'fast-check'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { PendingSubmits } from '../../src/lib/app/client/pending-submits.js'
import { type PageCalls, REPEAT_FOR_MS } from '../../src/lib/app/react/call-sender.js'
import { ResumedSubmits } from '../../src/lib/app/react/resumed-submits.js'
import { Submitter } from '../../src/lib/app/react/submitter.js'
import { MusigError, present } from '../../src/lib/base/errors.js'
import { freshSeed } from '../fresh-seed.js'

/** `intent` numbers what the user wants. A double click, and a click again after no answer, repeat it. */
type Input = { intent: number }
/** An outcome names the input that it answers, so that a report to the wrong call shows. */
type Outcome = Input & { ok: boolean; code?: string }
type Request = { id: string; input: Input; resolve(outcome: Outcome): void; reject(error: Error): void }
type Click = Input & { isDouble: boolean; isResolved: boolean; outcome?: Outcome | undefined }

const FATES = ['answered', 'refused', 'response lost', 'request lost', 'delayed', 'unreachable'] as const
const place = fc.nat(2)
const action = fc.oneof(
  { weight: 6, arbitrary: fc.record({ type: fc.constant('click'), place, isPrepared: fc.boolean() }) },
  { weight: 3, arbitrary: fc.record({ type: fc.constant('click again'), place }) },
  { weight: 8, arbitrary: fc.record({ type: fc.constant('network'), place, fate: fc.constantFrom(...FATES) }) },
  { weight: 3, arbitrary: fc.record({ type: fc.constantFrom('input ready', 'pause ends'), place }) },
  { weight: 2, arbitrary: fc.record({ type: fc.constantFrom('reload', 'remount', 'arrival', 'long wait'), place }) },
)
type Action = typeof action extends fc.Arbitrary<infer Value> ? Value : never

const take = <Item>(items: Item[], place: number) => items.splice(place % Math.max(1, items.length), 1)[0]

class Application {
  readonly effects: number[] = []
  readonly #successes = new Map<string, number>()

  execute({ id, input: { intent } }: Request, isRefused = false): Outcome {
    const earlier = this.#successes.get(id)
    if (earlier !== undefined)
      return earlier === intent ? { intent, ok: true } : { intent, ok: false, code: 'ID_REUSED' }
    if (isRefused) return { intent, ok: false, code: 'NO_STOCK' }
    this.#successes.set(id, intent)
    this.effects.push(intent)
    return { intent, ok: true }
  }
}

class Component {
  readonly clicks: Click[] = []
  /** The clicks since the status has last shown an end. */
  #overlapping: Click[] = []
  readonly #submitter: Submitter<Outcome>
  readonly unmount: () => void

  constructor(
    private readonly tab: Tab,
    operation: string,
  ) {
    this.#submitter = new Submitter(tab.page, tab.resumed, operation)
    this.unmount = this.#submitter.subscribe(() => {})
  }

  click(intent: number, isPrepared: boolean): void {
    const last = this.clicks.at(-1)
    const isDouble = last?.intent === intent && !last.isResolved
    const click: Click = { intent, isDouble, isResolved: false }
    const prepare = async () => {
      await new Promise<void>((resolve) => this.tab.preparations.push(resolve))
      return { intent }
    }
    if (this.#submitter.get().status !== 'sending') this.#overlapping = []
    if (!isDouble) for (const list of [this.clicks, this.#overlapping]) list.push(click)
    void this.#submitter.submit(isPrepared ? prepare : { intent }).then((outcome) => {
      Object.assign(click, { isResolved: true, outcome })
      if (isDouble && outcome) this.tab.problems.push(`the double click of ${intent} was sent`)
    })
  }

  check(effects: readonly number[]): void {
    const { status, outcome } = this.#submitter.get()
    const ended = this.clicks.filter(({ isResolved }) => isResolved)
    assert.equal(ended, this.clicks.slice(0, ended.length), 'calls end in order')
    for (const { intent, outcome } of ended) checkOutcome(intent, outcome, effects)
    assert.is(status === 'idle', this.clicks.length === 0, 'a component shows only its own calls')
    assert.is(status === 'sending', ended.length < this.clicks.length, 'it is sending while a call is open')
    if (status === 'idle' || status === 'sending') return
    const shown = this.#overlapping.find((click) => !click.outcome?.ok) ?? this.#overlapping.at(-1)
    assert.is(outcome, shown?.outcome, 'the status has the first failure, or else the last success')
  }
}

function checkOutcome(intent: number, outcome: Outcome | undefined, effects: readonly number[]): void {
  if (outcome) assert.is(outcome.intent, intent, 'an outcome belongs to its call')
  if (outcome?.ok) assert.ok(effects.includes(intent), 'a success has taken effect')
}

/** One load of the page. Nothing of it runs after a reload, because nobody resolves its promises. */
class Tab {
  readonly requests: Request[] = []
  readonly preparations: (() => void)[] = []
  readonly pauses: (() => void)[] = []
  readonly problems: string[] = []
  readonly page: PageCalls = {
    stored: new PendingSubmits('ann'),
    isClosed: () => false,
    send: (_operation, { id, input }) =>
      new Promise((resolve, reject) => this.requests.push({ id, input: input as Input, resolve, reject })),
  }
  readonly resumed = new ResumedSubmits(this.page)
  readonly mounted = [0, 1, 2].map((place) => this.#mount(place))
  readonly components = [...this.mounted]

  constructor() {
    this.resumed.subscribe(() => {})
  }

  remount(place: number): void {
    this.mounted[place]?.unmount()
    this.mounted[place] = this.#mount(place)
    this.components.push(present(this.mounted[place], 'a component'))
  }

  #mount(place: number): Component {
    return new Component(this, place < 2 ? 'cancel' : 'book')
  }
}

class World {
  nowMs = 1e12
  tab = new Tab()
  readonly #application = new Application()
  readonly #delayed: Request[] = []
  #intents = 0

  async run(step: Action): Promise<void> {
    const { tab } = this
    const component = present(tab.mounted[step.place], 'a component')
    if (step.type === 'click') component.click(++this.#intents, step.isPrepared)
    else if (step.type === 'click again') this.#clickAgain(component)
    else if (step.type === 'network') this.#deliver(take(tab.requests, step.place), step.fate)
    else if (step.type === 'input ready') take(tab.preparations, step.place)?.()
    else if (step.type === 'pause ends') take(tab.pauses, step.place)?.()
    else if (step.type === 'remount') tab.remount(step.place)
    else if (step.type === 'long wait') this.nowMs += 0.6 * REPEAT_FOR_MS
    else if (step.type === 'reload') this.#reload()
    else for (const request of this.#delayed.splice(0)) this.#application.execute(request)
    await settle()
    this.#check()
  }

  /** Ends all faults. Every call must then end, and leave nothing in the storage. */
  async finish(): Promise<void> {
    const { requests, preparations, pauses, components, resumed, page } = this.tab
    while (requests.length + preparations.length + pauses.length > 0) {
      for (const resume of [...preparations.splice(0), ...pauses.splice(0)]) resume()
      await this.run({ type: 'network', place: 0, fate: 'answered' })
    }
    await this.run({ type: 'arrival', place: 0 })
    assert.ok(
      components.every(({ clicks }) => clicks.every(({ isResolved }) => isResolved)),
      'each promise is resolved',
    )
    assert.not.ok(resumed.get().some(({ status }) => status === 'sending'))
    assert.equal(page.stored.list(), [])
  }

  /** The user clicks twice, or tries again after the component's only open call has not succeeded. */
  #clickAgain(component: Component): void {
    const last = component.clicks.at(-1)
    if (!last) return
    const isDouble = !last.isResolved && this.tab.preparations.length === 0
    const hasFailed = last.isResolved && !last.outcome?.ok && last.outcome?.code !== 'ID_REUSED'
    if (isDouble || hasFailed) component.click(last.intent, false)
  }

  #deliver(request: Request | undefined, fate: (typeof FATES)[number]): void {
    if (!request) return
    if (fate === 'response lost') this.#application.execute(request)
    if (fate === 'delayed') this.#delayed.push(request)
    if (fate === 'answered' || fate === 'refused')
      request.resolve(this.#application.execute(request, fate === 'refused'))
    else request.reject(new MusigError(fate === 'unreachable' ? 'UNREACHABLE' : 'TIMED_OUT', fate))
  }

  #reload(): void {
    const { requests, components, resumed } = this.tab
    const clicks = components.flatMap(({ clicks }) => clicks.filter(({ isResolved }) => !isResolved))
    const open = clicks.length + resumed.get().filter(({ status }) => status === 'sending').length
    this.#delayed.push(...requests)
    this.tab = new Tab()
    assert.is(this.tab.resumed.get().length, open, 'the new page reports each call that was open')
  }

  #check(): void {
    const { effects } = this.#application
    assert.equal(this.tab.problems, [])
    assert.is(new Set(effects).size, effects.length, 'each intent takes effect at most once')
    for (const component of this.tab.components) component.check(effects)
    for (const { input, outcome } of this.tab.resumed.get())
      if (outcome) checkOutcome((input as Input).intent, outcome as unknown as Outcome, effects)
  }
}

async function inWorld(scenario: (world: World) => Promise<void>): Promise<void> {
  const real = { setTimeout, now: Date.now, storage: Object.getOwnPropertyDescriptor(globalThis, 'sessionStorage') }
  Object.defineProperty(globalThis, 'sessionStorage', { value: {}, configurable: true })
  const world = new World()
  Date.now = () => world.nowMs
  Object.assign(globalThis, { setTimeout: (end: () => void) => void world.tab.pauses.push(end) })
  try {
    await scenario(world)
    await world.finish()
  } finally {
    Date.now = real.now
    globalThis.setTimeout = real.setTimeout
    if (real.storage) Object.defineProperty(globalThis, 'sessionStorage', real.storage)
    else Reflect.deleteProperty(globalThis, 'sessionStorage')
  }
}

test('each call takes effect at most once, none is dropped silently, and each outcome belongs to its call', async () => {
  const property = fc.asyncProperty(fc.array(action, { maxLength: 80, size: 'max' }), (steps) =>
    inWorld(async (world) => {
      for (const step of steps) await world.run(step)
    }),
  )
  await fc.assert(property, { seed: freshSeed(), numRuns: 500, includeErrorInReport: true })
})

test('if two calls may both still take effect, a repeat of the first keeps its own id', () =>
  inWorld(async (world) => {
    for (let click = 0; click < 2; click++) await world.run({ type: 'click', place: 0, isPrepared: false })
    for (let call = 0; call < 2; call++) {
      await world.run({ type: 'network', place: 0, fate: 'delayed' })
      await world.run({ type: 'pause ends', place: 0 })
      await world.run({ type: 'network', place: 0, fate: 'refused' })
    }
    world.tab.mounted[0]?.click(1, false)
    await settle()
  }))

test.run()
