/**
 * Serves `GET /api/openapi.json`. `scripts/generators/openapi.ts` writes the file, and a node reads
 * it at the first request, so the description adds nothing to a node's start.
 */
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { MusigError } from '../../base/errors.js'
import { packageFolder } from '../../system/package-folder.js'
import { systemCode } from '../../system/private-files.js'

let description: object | undefined

/** Returns the OpenAPI description. Throws `NOT_FOUND` if the package lacks the file. */
export async function readOpenApiDescription(): Promise<object | undefined> {
  try {
    description ??= JSON.parse(await readFile(join(packageFolder, 'openapi.json'), 'utf8'))
    return description
  } catch (error) {
    if (systemCode(error) !== 'ENOENT') throw error
    throw new MusigError('NOT_FOUND', 'this node was installed without openapi.json; take it from the musig package')
  }
}
