/** Flags whose value may be left out, which oclif does not offer. */

/** The value of such a flag when it was given alone. No command line can contain this text. */
export const NO_VALUE = '\0'

/** Returns the arguments with `NO_VALUE` as the value of `flag` wherever it was given alone. */
export function withOptionalValue(argv: readonly string[], flag: string): string[] {
  return argv.map((word, i) => (word === flag && (argv[i + 1]?.startsWith('-') ?? true) ? `${flag}=${NO_VALUE}` : word))
}
