/**
 * Derives JSON Schemas from the types that `response-types.ts` lists. A field's comment is its
 * description, and a `number` is a count. The tag `@schema NAME` says what a type cannot: the
 * field's values (or items) have one of the `FORMATS`, or fit the schema with that name.
 */
import { fileURLToPath } from 'node:url'
import { type Node, SyntaxKind, type TypeNode } from 'typescript/unstable/ast'
import * as is from 'typescript/unstable/ast/is'
import { API, type Symbol as Field, type Project, SymbolFlags, type Type } from 'typescript/unstable/sync'
import { LOSS_DENOMINATOR, MAX_DELAY_MS } from '../../../src/lib/protocol/contract/signer-set.js'
import type { ResponseTypes } from './response-types.js'
import {
  type AnyFields,
  anyOf,
  anything,
  boolean,
  count,
  dateTime,
  hex,
  integer,
  type JsonSchema,
  list,
  mapOf,
  NAMED_SCHEMAS,
  named,
  nullable,
  number,
  oneOf,
  optional,
  reference,
  type Schema,
  text,
  untypedObject,
} from './schema.js'

const FORMATS: Record<string, JsonSchema> = {
  number,
  integer,
  dateTime,
  hex: hex(),
  hex32: hex(32),
  hex48: hex(48),
  nonce: hex(1, 32),
  delay: { ...count, maximum: MAX_DELAY_MS },
  perMille: { ...count, maximum: LOSS_DENOMINATOR },
}

const KEYWORDS: Partial<Record<SyntaxKind, JsonSchema>> = {
  [SyntaxKind.StringKeyword]: text,
  [SyntaxKind.NumberKeyword]: count,
  [SyntaxKind.BooleanKeyword]: boolean,
  [SyntaxKind.UnknownKeyword]: anything,
}

/** The types whose schemas are written by hand, under the same name. */
const HAND_WRITTEN = ['Id', 'Receipt', 'Phases']

class SchemaReader {
  /** The names of the schemas, by the text of their types. */
  readonly #names = new Map(HAND_WRITTEN.map((name) => [name, name]))

  constructor(private readonly checker: Project['checker']) {}

  /** Defines a named schema for each field of an interface. */
  defineAll(table: Node): void {
    const entries = this.checker.getPropertiesOfType(this.#typeOf(table)).map((field) => this.#read(field))
    for (const { name, node } of entries) this.#names.set(name, name).set(node.getText(), name)
    for (const { name, description, node } of entries) named(name, description, this.#expand(node))
  }

  #read(field: Field): { name: string; node: TypeNode; description: string; tag: string | undefined } {
    const { name } = field
    const declaration = field.declarations[0]?.resolve()
    if (!declaration || !is.isPropertySignatureDeclaration(declaration) || !declaration.type)
      throw new Error(`the field ${name} of a response is not declared in an interface`)
    const description = field.getDocumentationComment(this.checker).replace(/\s+/g, ' ').trim()
    if (!description) throw new Error(`${declaration.getSourceFile().fileName}: the field ${name} needs a comment`)
    const tag = field
      .getJsDocTags(this.checker)
      .find((one) => one.name === 'schema')
      ?.text?.trim()
    return { name, node: declaration.type, description, tag }
  }

  #schemaOf(node: TypeNode, tag: string | undefined): JsonSchema {
    if (is.isParenthesizedTypeNode(node) || is.isTypeOperatorNode(node)) return this.#schemaOf(node.type, tag)
    if (is.isArrayTypeNode(node)) return list(this.#schemaOf(node.elementType, tag))
    if (is.isUnionTypeNode(node)) {
      const choices = node.types.filter((one) => !['null', 'undefined'].includes(one.getText()))
      const schemas = choices.map((one) => this.#schemaOf(one, tag))
      const schema = (schemas.length === 1 ? schemas[0] : this.#wordsOf(choices)) ?? anyOf(...schemas)
      return node.types.some((one) => one.getText() === 'null') ? nullable(schema) : schema
    }
    if (is.isTypeReferenceNode(node)) {
      const [first, second] = node.typeArguments ?? []
      if (first && node.getText().startsWith('Partial<Record<')) return this.#schemaOf(first, tag)
      if (second && node.typeName.getText() === 'Record') return mapOf(this.#schemaOf(second, tag))
    }
    const name = tag ?? this.#names.get(node.getText())
    if (name !== undefined) return FORMATS[name] ?? reference(name)
    return KEYWORDS[node.kind] ?? this.#expand(node)
  }

  /** Describes a list of words or an object, without referring to its name. */
  #expand(node: TypeNode): JsonSchema {
    const words = this.#wordsOf([node])
    if (words) return words
    const type = this.#typeOf(node)
    const isObject = (type.isObjectType() || type.isIntersectionType()) && !this.checker.isArrayLikeType(type)
    const properties = isObject ? this.checker.getPropertiesOfType(type) : []
    if (properties.length === 0) throw new Error(`cannot describe the type ${node.getText()}; add the tag @schema`)
    const fields: AnyFields = {}
    for (const field of properties) {
      const { name, node, description, tag } = this.#read(field)
      const schema = this.#schemaOf(node, tag)
      fields[name] = field.flags & SymbolFlags.Optional ? optional(schema, description) : [schema, description]
    }
    return untypedObject(fields)
  }

  /** Returns undefined unless the types consist of literals. */
  #wordsOf(nodes: readonly TypeNode[]): JsonSchema | undefined {
    const types = nodes
      .map((node) => this.#typeOf(node))
      .flatMap((type) => (type.isUnionType() ? type.getTypes() : type))
    if (!types.every((type) => type.isLiteralType())) return undefined
    return oneOf(...types.map((type) => JSON.parse(this.checker.typeToString(type))))
  }

  #typeOf(node: Node): Type {
    const type = this.checker.getTypeAtLocation(node)
    if (!type || type.isErrorType()) throw new Error(`the type ${node.getText()} does not compile`)
    return type
  }
}

function defineSchemas(): void {
  const pathOf = (name: string) => fileURLToPath(new URL(name, import.meta.url))
  const compiler = new API({ cwd: pathOf('.') })
  try {
    const [project] = compiler.updateSnapshot({ openProjects: [pathOf('tsconfig.types.json')] }).getProjects()
    const table = project?.program
      .getSourceFile(pathOf('response-types.ts'))
      ?.statements.find(is.isInterfaceDeclaration)
    if (!project || !table) throw new Error('the compiler found no interface in response-types.ts')
    new SchemaReader(project.checker).defineAll(table)
  } finally {
    compiler.close()
  }
}

defineSchemas()

/** Returns a reference to the schema of a type. */
export function derived(name: keyof ResponseTypes): Schema<unknown> {
  return reference(name)
}

/** Returns some fields of a type, for a schema that is written by hand. */
export function fieldsOf<N extends keyof ResponseTypes>(
  name: N,
  ...picked: (keyof ResponseTypes[N] & string)[]
): AnyFields {
  const { properties, required } = NAMED_SCHEMAS.get(name) ?? {}
  const fields: AnyFields = {}
  for (const field of picked) {
    const { description = '', ...schema } = properties?.[field] ?? {}
    fields[field] = required?.includes(field) ? [schema, description] : optional(schema, description)
  }
  return fields
}
