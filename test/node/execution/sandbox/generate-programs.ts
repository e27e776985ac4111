/** Generates programs that nest loops, jumps, exceptions, generators and closures. */
import type { SeededRandom } from '../../../../src/lib/base/prng.js'

/** What a statement may refer to. */
interface Scope {
  depth: number
  variables: string[]
  jumps: string[]
  canYield: boolean
}

/** Returns an expression whose value lists all that the program and its closures have seen. */
export function generateProgram(random: SeededRandom): string {
  let names = 0
  const pick = random.pick.bind(random)

  function value(scope: Scope): string {
    const [a, b] = [pick(scope.variables), pick(scope.variables)]
    const forms = [a, `${a}++`, `++n`, `${a} + ${b}`, `(${a} += ${b}--)`, `(${a} ||= n)`, `(keep(() => ${a}), ${b})`]
    const patterns = [`([${a} = n, ${b}] = each(2), n)`, `({ [n]: ${a} = n } = [], ${a})`]
    return pick([...forms, ...patterns, ...(scope.canYield ? [`((yield ${a}) ?? 1)`] : [])])
  }

  function simple(scope: Scope): string {
    const variable = pick(scope.variables.slice(-2))
    return pick([
      `seen.push(${value(scope)});`,
      `keep(() => ${variable});`,
      `keep(() => ${variable}++);`,
      `if (n++ % ${pick([1, 2, 3])} === 0) ${pick([...scope.jumps, 'throw n', `return ${value(scope)}`])};`,
    ])
  }

  function block(scope: Scope, variables: string[] = [], jumps: string[] = []): string {
    const inner = {
      ...scope,
      depth: scope.depth + 1,
      variables: [...scope.variables, ...variables],
      jumps: [...scope.jumps, ...jumps],
    }
    const statements = Array.from({ length: pick([1, 2, 3]) }, () =>
      random.fraction() * 4 < inner.depth ? simple(inner) : compound(inner),
    )
    return `{ ${statements.join(' ')} }`
  }

  function compound(scope: Scope): string {
    const [v, label] = [`v${names++}`, `l${names++}`]
    const loopJumps = ['break', 'continue', `break ${label}`, `continue ${label}`]
    const loop = (head: string) => `${label}: ${head} ${block(scope, [v], loopJumps)}`
    const inFunction = (canYield: boolean) => block({ ...scope, jumps: [], canYield }, [v])
    const start = () => value(scope)
    return pick([
      () => loop(`for (let ${v} = ${start()}, i = 0; i < 2; i++)`),
      () => loop(`for (let ${v} = n, i = keep(() => ${v}) * 0; keep(() => i), i++ < 2; )`),
      () => loop(`for (let ${v} = n, i = 0; i < 2; keep(() => ${v}++), i++)`),
      () => loop(`for (let ${v} of (${start()}, each(2)))`),
      () => loop(`for (let [${v} = ${value({ ...scope, canYield: false })}] of [[], each(2)])`),
      () => loop(`for (let ${v} in [1, 2])`),
      () => loop(`for (let ${v} of (function* (${v}) ${inFunction(true)})(n))`),
      () => `{ let ${v} = 0, i = 0; ${loop('while (i++ < 2)')} }`,
      () => `{ let i = 0; ${label}: do { let ${v} = n; ${block(scope, [v], loopJumps)} } while (i++ < 1) }`,
      () => `${label}: { let ${v} = ${start()}; ${block(scope, [v], [`break ${label}`])} }`,
      () => `{ let ${v} = n; keep(f); function f() { return ${v} } ${block(scope, [v])} }`,
      () =>
        `{ let ${v} = n; class C { static x = ${v}++; #y = ${v}; y() { return this.#y + C.x } } keep(() => new C().y()) }`,
      () => `switch (n++ % 3) { case 0: let ${v} = n; ${block(scope, [v], ['break'])} default: ${block(scope)} }`,
      () => `try ${block(scope)} catch (${v}) ${block(scope, [v])}`,
      () => `try { let ${v} = n; ${block(scope, [v])} } catch { n++ }`,
      () => `try ${block(scope)} finally ${block(scope)}`,
      () => `if (${start()} % 2) ${block(scope)} else ${block(scope)}`,
      () => `seen.push(((${v} = n) => ${inFunction(false)})());`,
    ])()
  }

  return `(() => {
    let n = 0
    const [seen, kept] = [[], []], keep = (closure) => kept.push(closure)
    function* each(count) { try { while (count--) yield n++ } finally { seen.push('closed') } }
    try { seen.push((() => ${block({ depth: 0, variables: ['n'], jumps: [], canYield: false })})()) } catch (error) { seen.push('threw ' + error) }
    return [...seen, ...kept.map((closure) => closure())].join()
  })()`
}
