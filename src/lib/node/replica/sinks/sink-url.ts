/**
 * Reads the URL of a sink: from the command line, or from a private file if it contains a secret.
 * The file is read again whenever the sink is opened.
 */
import { firstLine } from '../../../base/text-decoding.js'
import { readPrivateFile } from '../../../system/private-files.js'

export type UrlSource = { type: 'given'; url: string } | { type: 'file'; path: string }

/** Percent-decodes a part of a URL. Returns the part unchanged if its escapes are malformed. */
export function decodeUrlPart(part: string): string {
  try {
    return decodeURIComponent(part)
  } catch {
    return part
  }
}

/**
 * Returns the URL's text. Throws `BAD_INPUT` or `NOT_FOUND` if the URL's file is accessible to
 * other users or cannot be read.
 */
export async function readUrl(source: UrlSource): Promise<string> {
  return source.type === 'given' ? source.url : firstLine((await readPrivateFile(source.path)).trim())
}
