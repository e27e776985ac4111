/** The names of tables, indexes, timers and operations. They are parts of keys and payloads. */

const NAME_FORM = /^[a-z]\w{0,31}$/i

export function checkNewName(kind: string, name: string, isTaken: boolean): void {
  if (!NAME_FORM.test(name))
    throw new TypeError(`the ${kind} “${name}” needs another name: a letter, and then up to 31 letters, digits or “_”`)
  if (isTaken) throw new TypeError(`the ${kind} “${name}” is defined twice; give one of them another name`)
}
