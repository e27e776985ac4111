// runs in CI
/**
 * Code decides by codes, and never by searching one of our own messages, because the compiler stays
 * silent when a message is reworded. Searching the messages of Node or of a library is allowed. So
 * is a comparison with a named constant, which its writer and its reader share.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { basename } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { type ESTree, parseSync, Visitor } from 'vite'

const ROOT = fileURLToPath(new URL('..', import.meta.url))

/** Receipts and some answers of nodes have no codes, so this one file may search their sentences. */
const PARSER = 'parsed-messages.ts'

/** The other searches that depend on no wording of ours, by the start of `FILE: PATTERN`. */
const ALLOWED = [
  // These search for a path, a name or a whole message that the caller has as a value.
  'errors.ts: path',
  'errors.ts: copy',
  "damage-record.ts: join(folder, '/')",
  'capacity-limit-reports.ts: subject',
  'unverified-write-errors.ts: lie',
  // The log of a process that has ended has only text. The advice in it is a shared constant.
  'diagnose-damaged-node-stores.ts: folder.resolve(path)',
  'diagnose-damaged-node-stores.ts: `; $',
  // These messages are frames of a socket.
  'call-socket.ts: LINE_END',
  'calls.ts: CANCELLATION',
  'calls.ts: REPLY',
  // These words are those of oclif, Node and PostgreSQL, although we use them too.
  "base-command.ts: 'Unexpected argument'",
  'base-command.ts: /^(Missing ',
  'diagnose-damaged-node-stores.ts: /ENOSPC|',
  'diagnose-damaged-node-stores.ts: /\\bEIO',
  'postgres-connection.ts: /index/i',
]

const STRING_SEARCHES =
  /^(includes|startsWith|endsWith|indexOf|lastIndexOf|split|replace|replaceAll|match|matchAll|search)$/
const NAME_OF_MESSAGE = /^(error|msg|why)$|(message|reason|problem)$/i
/** Separates the fixed parts of a pattern. */
const GAP = '\0'

interface Search {
  file: string
  /** The fixed text that is searched for, or the name of the variable that holds it. */
  pattern: ESTree.Node
  /** Whether the name of the searched value says that it is a message. */
  isInMessage: boolean
}

function nameOf(node: ESTree.Node | undefined): string {
  if (node?.type === 'Identifier' || node?.type === 'PrivateIdentifier') return node.name
  if (node?.type === 'MemberExpression') return nameOf(node.property)
  if (node?.type === 'LogicalExpression') return nameOf(node.left)
  const isWrapper = node?.type === 'ChainExpression' || node?.type === 'ParenthesizedExpression'
  if (isWrapper) return nameOf(node.expression)
  // Such as `messageOf(error)`, `String(error)` and `error.message.trim()`.
  if (node?.type !== 'CallExpression') return ''
  return node.callee.type === 'MemberExpression' ? nameOf(node.callee.object) : nameOf(node.arguments[0])
}

/** Returns the fixed parts of a string, a template or a regular expression. */
function textOf(node: ESTree.Node | null | undefined): string | undefined {
  if (node?.type === 'TemplateLiteral') return node.quasis.map(({ value }) => value.cooked).join(GAP)
  if (node?.type === 'NewExpression' && nameOf(node.callee) === 'RegExp') return textOf(node.arguments[0])
  if (node?.type !== 'Literal') return undefined
  if ('regex' in node) return node.regex.pattern.replace(/\\[a-z]|\[[^\]]*\]|\{[^}]*\}|\(\?<\w+>|[()|^$*+?\\.]/gi, GAP)
  return typeof node.value === 'string' ? node.value : undefined
}

/** Returns the places in these files that search a sentence which one of the files writes. */
function findSearches(sources: ReadonlyMap<string, string>): string[] {
  const searches: Search[] = []
  const texts = new Set<ESTree.Node>()
  const constants = new Map<string, ESTree.Node>()
  for (const [file, source] of sources) {
    const add = (pattern: ESTree.Node | undefined, subject?: ESTree.Node) => {
      if (pattern) searches.push({ file, pattern, isInMessage: NAME_OF_MESSAGE.test(nameOf(subject)) })
    }
    const addComparison = (text: ESTree.Node | null, subject: ESTree.Node) => {
      if (text && textOf(text)?.includes(' ') && NAME_OF_MESSAGE.test(nameOf(subject))) add(text, subject)
    }
    new Visitor({
      Literal: (node) => ('regex' in node ? add(node) : void texts.add(node)),
      TemplateLiteral: (node) => void texts.add(node),
      NewExpression: (node) => (nameOf(node.callee) === 'RegExp' ? add(node.arguments[0]) : undefined),
      VariableDeclarator({ id, init }) {
        if (!init || textOf(init) === undefined) return
        constants.set(`${file} ${nameOf(id)}`, init)
        if (/^[A-Z_]+$/.test(nameOf(id))) constants.set(nameOf(id), init)
      },
      CallExpression({ callee, arguments: [first] }) {
        if (callee.type !== 'MemberExpression') return
        if (STRING_SEARCHES.test(nameOf(callee))) add(first, callee.object)
        if (/^(test|exec)$/.test(nameOf(callee))) add(callee.object, first)
      },
      BinaryExpression({ operator, left, right }) {
        if (!/^[!=]==?$/.test(operator)) return
        addComparison(left, right)
        addComparison(right, left)
      },
      SwitchStatement({ discriminant, cases }) {
        for (const one of cases) addComparison(one.test, discriminant)
      },
    }).visit(parseSync(file, source).program)
  }

  for (const { pattern } of searches) texts.delete(pattern)
  const sentences = [...texts].flatMap((node) => textOf(node) ?? []).filter((text) => /\w \w/.test(text))
  const written = sentences.join(GAP)
  const isOwn = ({ file, pattern, isInMessage }: Search): boolean => {
    const name = nameOf(pattern)
    const text = textOf(pattern) ?? textOf(constants.get(`${file} ${name}`) ?? constants.get(name))
    // Nobody can tell whose words a variable holds.
    if (text === undefined) return isInMessage
    if (isInMessage && pattern.type === 'TemplateLiteral' && text.includes(GAP)) return true
    const words = isInMessage ? /[a-z]{4}/ : /[a-z]{2}\W? [a-z]+\W? [a-z]{2}/
    return text.split(GAP).some((part) => words.test(part) && written.includes(part))
  }
  const describe = ({ file, pattern }: Search) =>
    `${basename(file)}: ${sources.get(file)?.slice(pattern.start, pattern.end)}`
  return [...new Set(searches.filter(isOwn).map(describe))]
}

function readSources(ending: RegExp): Map<string, string> {
  const files = ['src', 'templates', 'examples'].flatMap((folder) =>
    readdirSync(ROOT + folder, { recursive: true, encoding: 'utf8' }).map((file) => `${folder}/${file}`),
  )
  const sources = files.filter((file) => ending.test(file) && !/\.test\.|node_modules/.test(file))
  return new Map(sources.map((file) => [file, readFileSync(ROOT + file, 'utf8')]))
}

test('only one file searches our own messages', () => {
  const found = findSearches(readSources(/\.(tsx?|m?js|jsx)$/))
  const elsewhere = found.filter((place) => !place.startsWith(`${PARSER}: `))
  assert.ok(elsewhere.length < found.length, `no search was found in ${PARSER}`)
  assert.equal(
    elsewhere.filter((place) => !ALLOWED.some((start) => place.startsWith(start))),
    [],
  )
})

test('the Python client searches no message', () => {
  const search =
    /['"] (not )?in [^:]*(message|reason|error)|(message|reason|error\))\W*\.(startswith|endswith|find|replace|split)\(|\bre\.\w+\(.*(message|reason|error)/
  const found = [...readSources(/\.py$/)].flatMap(([file, source]) =>
    source.split('\n').flatMap((line, index) => (search.test(line) ? `${file}:${index + 1}` : [])),
  )
  assert.equal(found, [])
})

test('every form of a search is found, and the messages of others may be searched', () => {
  const writer = "export const LATE = 'it is past its expiry'; fail('the disk of this node is full')"
  const isFound = (code: string) =>
    findSearches(
      new Map([
        ['writer.ts', writer],
        ['reader.ts', code],
      ]),
    ).length > 0
  const searches = [
    "error.message.includes('of this node')",
    "reply?.reason?.includes('expiry')",
    'text.endsWith(LATE)',
    "const words = 'node is full'; text.split(words)",
    'const FULL = /^the disk of \\w+ node/',
    "new RegExp('this node is').test(text)",
    '/disk|memory/.test(String(error))',
    "error.message === 'the disk of this node is full'",
    "switch (reason) { case 'it is past its expiry': }",
    'error.message.replace(part, other)',
  ]
  assert.equal(
    searches.filter((code) => !isFound(code)),
    [],
  )
  const allowed = [
    "error.message.startsWith('Corruption: ')",
    'reason === LATE',
    "reason === 'expiry'",
    "keys.includes('disk')",
  ]
  assert.equal(allowed.filter(isFound), [])
})

test.run()
