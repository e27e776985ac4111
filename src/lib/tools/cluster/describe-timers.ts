/** Describes pending timers in the warnings about an upgrade or an import. */

export function describeMissingHandler(file: string, timers: string): string {
  return `${timers} will not fire, because ${file} is not a sandboxed module that exports onTimer`
}

export function countOfTimers(count: number): string {
  return `${count} pending ${count === 1 ? 'timer' : 'timers'}`
}
