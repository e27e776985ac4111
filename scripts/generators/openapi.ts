/**
 * Writes the OpenAPI description, which nodes serve, and the reference page with the same content.
 * The schemas in `openapi/` are no part of a node. A test fails when either file is stale.
 *
 *   node --import tsx scripts/generators/openapi.ts
 */
import { writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { openApiDocument } from './openapi/document.js'
import { referencePage } from './openapi/reference-page.js'

/** Matches an object or an array that has nothing nested. Strings contain no line breaks. */
const FLAT = /[[{]\n(?: +.*[^[{\n]\n)+? *[\]}]/g

/** Formats JSON with each flat object or array on one line. */
function formatJson(value: object): string {
  return `${JSON.stringify(value, null, 2).replace(FLAT, (flat) => flat.replace(/\n */g, ' '))}\n`
}

/** Returns the text of each generated file, by its path in the package. */
export function apiDescriptionFiles(): Record<string, string> {
  return {
    'openapi.json': formatJson(openApiDocument()),
    'docs/reference/routes.md': referencePage(),
  }
}

if (process.argv[1] === fileURLToPath(import.meta.url))
  for (const [path, text] of Object.entries(apiDescriptionFiles()))
    writeFileSync(new URL(`../../${path}`, import.meta.url), text)
