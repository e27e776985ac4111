/**
 * The library function that parses JSON files from users, such as manifests, certificates and
 * evidence.
 */
import { readJsonText, readText } from '../../base/text-decoding.js'

/**
 * Parses the bytes of a JSON file. Accepts UTF-8, and UTF-16 with a byte order mark, as
 * editors and Windows tools write them. `what` names the file in error messages. Throws `BAD_INPUT`
 * if the encoding is unsupported, the text is not JSON, or an object has a duplicate key.
 *
 * @example
 * const manifest = loadManifest(readJson(readFileSync('manifest.json')))
 */
export function readJson(bytes: Uint8Array, what = 'the file'): unknown {
  return readJsonText(readText(bytes, what), what)
}
