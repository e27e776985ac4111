/** Generates expressions whose value shows the order of their steps: sorts, iterators and parameters. */
import type { SeededRandom } from '../../../../src/lib/base/prng.js'

/** The value includes a checksum of the pairs that were compared. */
export function generateSort(random: SeededRandom): string {
  const length = random.upTo(random.upTo(49) === 0 ? 1500 : random.pick([3, 9, 9, 20, 150]))
  const period = 1 + random.upTo(length)
  const item = random.pick([
    'next(9)',
    'next(999)',
    `i % ${period}`,
    `-i % ${period}`,
    'i + next(40)',
    'next(30) ? i : next(999)',
  ])
  const order = random.pick([
    ...['a - b', 'a > b', 'a >> 2 > b >> 2 ? -1 : 1', 'a >> 2 > b >> 2 ? 1 : -1', '-1', 'next(3) - 1'],
    ...['next(20) ? a - b : b - a', 'a % 5 ? a - b : NaN', 'next(99) ? String(a - b) : null.x'],
  ])
  return `((seed, pairs = 0, next = (n) => (seed = seed * 75 % 65537) % n) => [
    ${random.pick(['Array', 'Array', 'Array', 'Int16Array'])}.from({ length: ${length} }, (_, i) => ${item})
      .${random.pick(['sort', 'toSorted'])}((a, b) => (pairs = (pairs * 31 + a * 7 + b) % 99991, ${order})).join(), pairs
  ])(${1 + random.upTo(60_000)})`
}

/** A chain of iterator helpers, with a log of what its sources and callbacks have seen. */
export function generatePipeline(random: SeededRandom): string {
  const pick = random.pick.bind(random)
  function source(): string {
    const list = `[${Array.from({ length: random.upTo(5) }, () => random.upTo(5))}]`
    const end = pick(['null', '() => (log.push("return"), {})', '() => log.push("return")', 'fail'])
    return pick([
      `${list}.values()`,
      `new Set(${list}).values()`,
      `(function* () { try { yield* ${list}; ${pick(['', '', 'fail()'])} } finally { log.push("closed") } })()`,
      `Iterator.from({ items: ${list}.values(), next() { log.push("next"); return this.items.next() }, return: ${end} })`,
    ])
  }
  const callback = (result = pick(['x', 'x + i', 'x % 2', 'i < 2', 'x > 3 ? fail() : x', 'x > 4 ? it.next() : 1'])) =>
    `(x, i) => (log.push(x, i), ${result})`
  const helper = () =>
    pick([
      `.${pick(['map', 'filter'])}(${callback()})`,
      `.${pick(['take', 'take', 'drop'])}(${pick(['0', '1', '2', '2.5', '3', 'Infinity'])})`,
      `.flatMap(${callback(pick([source(), source(), '[x, i]', 'x ? [] : "text"']))})`,
    ])
  const use = () =>
    pick([
      ...['it.next()', 'it.next()', 'it.return?.()', 'it.toArray()', '[...it]', '(([a, b]) => [a, b])(it)'],
      ...['{ for (const x of it) if (x > 1) return x }', `it.reduce(${callback()}${pick(['', ', 1'])})`],
      `it.${pick(['some', 'every', 'find', 'forEach'])}(${callback()})`,
    ])
  return `((log) => {
    const fail = () => { throw new RangeError() }, it = ${source()}${Array.from({ length: random.upTo(3) }, helper).join('')}
    for (const use of [${Array.from({ length: 3 }, () => `() => ${use()}`)}])
      try { log.push(use()) } catch (error) { log.push(error.name) }
    return JSON.stringify(log)
  })([])`
}

/** A function whose default values, closures and body read and change its parameters. */
export function generateParameters(random: SeededRandom): string {
  const pick = random.pick.bind(random)
  const initial = () =>
    pick(['1', 'a', 'a++', 'keep(() => a)', 'keep(() => b++)', 'keep(() => (() => a += c)())', 'keep((d = a) => d)'])
  const first = pick(['a', 'a = 3', '{ length: a = 4 } = 0', '{ a = keep(() => a) } = 0', 'a = c'])
  function statement(): string {
    const name = pick(['a', 'b', 'c'])
    return pick([
      ...[`${name} += 10`, `[${name}] = [7]`, `var ${name}`, `var ${name} = 20`, `function ${name}() {}`, 'look()'],
      ...[`keep(() => ${name}++)`, `{ let ${name} = 30; keep(() => ${name}) }`, `for (${name} of [5, 6]) look()`],
    ])
  }
  const parameters = `(${first}, b = ${initial()}, ${pick([`c = ${initial()}`, 'c', '...c'])})`
  const body = `${Array.from({ length: random.upTo(4) }, statement).join('; ')}; look(); log.push(a, b, c)`
  const given = `(${pick(['', '1', '1', '1, 2'])})`
  const call = pick([
    `(${parameters} => { ${body} })${given}`,
    `new (class { constructor${parameters} { ${body} } })${given}`,
    `for (const _ of (function* ${parameters} { yield; ${body} })${given}) look()`,
  ])
  return `((log, kept) => {
    const keep = (f) => kept.push(f), look = () => kept.forEach((f) => log.push(f()));
    ${call}; look(); return log.join()
  })([], [])`
}
