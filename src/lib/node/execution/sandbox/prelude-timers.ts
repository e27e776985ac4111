/** The part of the prelude of `quickjs3` that passes timers to and from the host. It must never change. */

export const TIMER_REQUEST = { getTimer: 15, setTimer: 16, deleteTimer: 17 }
export const TIMER_ENTRY = { onTimer: 11 }

export const TIMER_METHODS = `
const askTimer = (request, name, settings) => ask(request, typeof name === 'string' && String(name), settings)
state.getTimer = (name) => {
  const text = askTimer(${TIMER_REQUEST.getTimer}, name)
  return text && parse(text)
}
state.setTimer = (name, settings) => askTimer(${TIMER_REQUEST.setTimer}, name, stored(settings ?? null))
state.deleteTimer = (name) => askTimer(${TIMER_REQUEST.deleteTimer}, name)`

export const TIMER_CASE = `
      case ${TIMER_ENTRY.onTimer}: return outcome(application.onTimer(parse(input), state, positions[1]))`
