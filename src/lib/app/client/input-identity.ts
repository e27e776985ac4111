/**
 * Tells whether two calls have the same input, as after a double click. Each `seal` returns a new
 * reference, so a sealed value is compared by what the page has sealed.
 */
import { utf8 } from '../../base/bytes.js'
import { canonicalJson } from '../../base/canonical-json.js'
import { digestOf, type Sealer } from './sealed/sealer.js'

/** A forgotten reference only makes two inputs differ, so that both are sent. */
const MAX_REMEMBERED = 1_000
const contentsByReference = new Map<string, string>()
const namesOfFiles = new WeakMap<File, string>()

/** Returns a sealer whose references `identityOf` can compare. */
export function rememberingSealer<Given extends Sealer>(sealer: Given): Given {
  async function remember<Reference extends string>(
    sealing: Promise<Reference>,
    describe: () => string | Promise<string>,
  ): Promise<Reference> {
    const [reference, content] = await Promise.all([sealing, describe()])
    contentsByReference.set(reference, `sealed ${content}`)
    const [oldest] = contentsByReference.keys()
    if (oldest && contentsByReference.size > MAX_REMEMBERED) contentsByReference.delete(oldest)
    return reference
  }

  const sealing: Pick<Sealer, 'seal' | 'sealFile'> = {
    seal: (value) => remember(sealer.seal(value), async () => digestOf(utf8(String(JSON.stringify(value))))),
    sealFile: (file) => remember(sealer.sealFile(file), async () => nameOf(file)),
  }
  return { ...sealer, ...sealing }
}

/** Two clicks get the same object from a file picker, so the content need not be read again. */
function nameOf(file: File): string {
  const name = namesOfFiles.get(file) ?? crypto.randomUUID()
  namesOfFiles.set(file, name)
  return name
}

/** Returns the same text for equal inputs, whatever the order of their fields. */
export function identityOf(input: unknown): string {
  try {
    const json = JSON.stringify(input ?? {}, (_name, value) => contentsByReference.get(value) ?? value)
    return canonicalJson(JSON.parse(json))
  } catch {
    // The input is not JSON. It equals no other, and the client explains why it cannot be sent.
    return crypto.randomUUID()
  }
}
