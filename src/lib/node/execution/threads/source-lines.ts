/** Finds the lines of a user's sources in a stack trace, with the module's inline source map. */
import { SourceMap, type SourceMapPayload } from 'node:module'
import { basename } from 'node:path'
import { shorten } from '../../../base/bytes.js'
import type { MachineCode } from '../machine-code.js'

const MAP_COMMENT = '//# sourceMappingURL=data:application/json;'
/** A larger map is ignored, because it is read outside the sandbox and its budgets. */
const MAP_LIMITS = { bytes: 8 * 1024 * 1024, mappings: 1024 * 1024 }
const MAX_FRAMES = 10
const MAX_FRAME_CHARACTERS = 200
const MAX_STACK_CHARACTERS = 16_384
/** The end of a frame in the user's file, as the sandbox and `importModule` name that file. */
const OWN_POSITION = /(?:[ (]application\.js|\.m?js\?\d+):(\d+):(\d+)\)?$/i

export class SourceLines {
  readonly #map: SourceMap | undefined

  constructor(private readonly code: Pick<MachineCode, 'file' | 'content'>) {
    this.#map = readInlineMap(code.content)
  }

  get hasMap(): boolean {
    return this.#map !== undefined
  }

  /** Returns the innermost frames in the user's code, such as `apply (src/machine.ts:3:9)`. */
  framesOf(error: unknown): string[] {
    const frames: string[] = []
    for (const frame of stackOf(error).slice(-MAX_STACK_CHARACTERS).split('\n    at').slice(1)) {
      const [, line, column] = OWN_POSITION.exec(frame.trimEnd()) ?? []
      if (line === undefined) continue
      const [name, place] = [/^ (.*?) \(/.exec(frame)?.[1], this.#placeOf(Number(line), Number(column))]
      if (frames.push(shorten(name ? `${name} (${place})` : place, MAX_FRAME_CHARACTERS)) === MAX_FRAMES) break
    }
    return frames
  }

  #placeOf(line: number, column: number): string {
    const entry = this.#map?.findEntry(line - 1, column - 1)
    if (!entry || !('originalSource' in entry) || typeof entry.originalSource !== 'string')
      return `${basename(this.code.file)}:${line}:${column}`
    // Sources are relative to the bundle's folder, which the node does not have.
    const source = entry.originalSource.slice(-MAX_FRAME_CHARACTERS).replace(/^(\.\.\/)+/, '')
    return `${source}:${entry.originalLine + 1}:${entry.originalColumn + 1}`
  }
}

function stackOf(error: unknown): string {
  try {
    return error instanceof Error ? String(error.stack) : ''
  } catch {
    return ''
  }
}

/** A map that cannot be read only costs the positions, because it must not affect a receipt. */
function readInlineMap({ buffer, byteOffset, length }: Uint8Array): SourceMap | undefined {
  const tail = Buffer.from(buffer, byteOffset, length).subarray(-MAP_LIMITS.bytes)
  const start = tail.lastIndexOf(MAP_COMMENT)
  if (start < 0) return undefined
  try {
    const [encoded = ''] = tail.toString('latin1', tail.indexOf(',', start) + 1).split('\n', 1)
    const { sources, mappings } = JSON.parse(Buffer.from(encoded, 'base64').toString())
    if (!Array.isArray(sources) || typeof mappings !== 'string' || mappings.length > MAP_LIMITS.mappings)
      return undefined
    return new SourceMap({ sources, mappings } as SourceMapPayload)
  } catch {
    return undefined
  }
}
