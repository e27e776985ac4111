/**
 * The part of the prelude of `quickjs3` that leaves the conversion of plain data to the host
 * (SANDBOX-18). Like the rest of the prelude, it must never change.
 */

export const JSON_REQUEST = { parse: 20, get: 21, hold: 22 }
/** Stands for the text of the value that the host has just read, and holds. No JSON text is empty. */
export const HELD_TEXT = ''
/** Parsed JSON can take thirty times the memory of its text, so the engine parses a longer text. */
export const MAX_PARSED_BY_HOST = 1024 * 1024

/** Comes first, so that the rest of the prelude uses it too. The engine reports invalid text. */
export const JSON_PARSE = `
{
  const { parse: parseInEngine } = JSON
  JSON.parse = {
    parse(text, reviver) {
      const isForHost = reviver === undefined && typeof text === 'string' && text.length <= ${MAX_PARSED_BY_HOST}
      return (isForHost ? host(${JSON_REQUEST.parse}, text) : undefined) ?? parseInEngine(text, reviver)
    },
  }.parse
}`

/** The host answers with undefined if it could read the value, which is the last argument. */
const isHeld = (value: string, order: 'sorted' | 'unsorted') =>
  `host(${JSON_REQUEST.hold}, ${Number(order === 'sorted')}, 0, ${value}) === undefined`

export const JSON_CONVERSIONS = `
{
  const storedByEngine = stored, outcomeByEngine = outcome
  stored = (value) => typeof value === 'number' && (value | 0) === value ? value | 0 : ${isHeld('value', 'sorted')} ? '${HELD_TEXT}' : storedByEngine(value)
  outcome = (receipt) => !receipt?.then && ${isHeld('receipt', 'unsorted')} ? '${HELD_TEXT}' : outcomeByEngine(receipt)
  state.get = (key) => ask(${JSON_REQUEST.get}, typeof key === 'string' && String(key))
}
const answer = (value, replacer) => ${isHeld('value', 'unsorted')} ? '${HELD_TEXT}' : stringify(value, replacer)`
