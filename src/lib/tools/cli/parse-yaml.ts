/** Parses a YAML document within limits on its size and depth. Errors name the line. */
import {
  CST,
  type Document,
  isNode,
  Lexer,
  LineCounter,
  type Node,
  type ParseOptions,
  parseDocument,
  type SchemaOptions,
  visit,
  Parser as YamlParser,
} from 'yaml'
import { MusigError } from '../../base/errors.js'
import { excerpt, typedText } from '../../base/normalize-user-input.js'

/** The size limit of a YAML file, in characters. The parser is too slow for much larger files. */
const MAX_CHARACTERS = 1024 * 1024
/** The maximum nesting depth of lists and maps. */
const MAX_DEPTH = 64

/** Parses a YAML document within the limits. Throws `BAD_INPUT` with the line number. */
export function parseYaml(text: string, file: string, options: ParseOptions & SchemaOptions) {
  if (text.length > MAX_CHARACTERS) throwAt(file, `it is longer than ${MAX_CHARACTERS} characters`)
  checkNesting(text, file)
  const lineCounter = new LineCounter()
  const document = parseDocument(text, { ...options, lineCounter, logLevel: 'error' })
  const lineAt = (offset: number) => `${file}:${lineCounter.linePos(offset).line}`
  // A caller that sets `stringKeys` checks the names itself, because it may allow a tag on them.
  const error = document.errors.find(({ code }) => code !== 'NON_STRING_KEY')
  if (error) {
    const location = lineAt(error.pos[0])
    if (error.code === 'MULTIPLE_DOCS')
      throwAt(location, 'the file has multiple documents; remove the “---” between them')
    // If the line contains invisible characters, reporting them is clearer than the parser's error.
    typedText(text.split('\n')[lineCounter.linePos(error.pos[0]).line - 1] ?? '', `${location}: the line`)
    throw new MusigError('BAD_INPUT', `${location}: ${error.message.split(/ at line |\n/)[0]}`)
  }
  // The parser would search the whole document for the anchor of each alias.
  const anchors = new Map<string, Node>()
  visit(document, {
    Value(_, node) {
      if (node.anchor) anchors.set(node.anchor, node)
    },
    Alias(_, alias, ancestors) {
      const [location, target] = [lineAt(alias.range?.[0] ?? 0), anchors.get(alias.source)]
      const name = excerpt(alias.source)
      if (!target) throwAt(location, `the alias *${name} has no anchor; write &${name} before an earlier value`)
      if (ancestors.includes(target)) throwAt(location, `the alias *${name} is inside the value that it refers to`)
    },
  })
  return { document, lineAt }
}

/** Rejects deep nesting token by token, before it can exhaust the stack or the memory. */
function checkNesting(text: string, file: string): void {
  const parser = new YamlParser()
  for (const token of new Lexer().lex(text)) {
    Array.from(parser.next(token))
    if (parser.stack.filter(CST.isCollection).length > MAX_DEPTH)
      throwAt(`${file}:${text.slice(0, parser.offset).split('\n').length}`, `it is nested more than ${MAX_DEPTH} deep`)
  }
}

/** Throws `BAD_INPUT` with the location in the file. */
export function throwAt(location: string, problem: string): never {
  throw new MusigError('BAD_INPUT', `${location}: ${problem}`)
}

/** Converts a node to a plain value. Throws `BAD_INPUT` with the location. */
export function plainOf(value: unknown, document: Document, location: string): unknown {
  try {
    return isNode(value) ? value.toJS(document) : value
  } catch (error) {
    // The value's aliases are expanded too often.
    return throwAt(location, error instanceof Error ? error.message : 'it cannot be read')
  }
}
