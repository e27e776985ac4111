/** Code that never ends by itself, with the budget that ends it. */
export const RUNAWAYS = {
  loop: ['for (;;);', 'steps'],
  allocation: ['new Uint8Array(2 ** 30)', 'MiB of memory'],
  recursion: ['(function again() { again() })()', 'KiB of stack'],
  regex: ["/(a+)+$/.test('a'.repeat(60) + 'b')", 'steps'],
  builtIn: ["for (const text = 'a'.repeat(1e6); ; ) text.indexOf('b')", 'steps'],
} as const
