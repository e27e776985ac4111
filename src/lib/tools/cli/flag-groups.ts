/** Puts the flags of a command under headings in its help. */

/** `groups` maps each heading to its flags. The help lists the remaining flags first. */
export function withHelpGroups<F extends Record<string, object>>(
  groups: Record<string, readonly NoInfer<keyof F>[]>,
  flags: F,
): F {
  const grouped = Object.entries(groups).flatMap(([helpGroup, names]) =>
    names.map((name) => [name, { ...flags[name], helpGroup }]),
  )
  return { ...flags, ...Object.fromEntries(grouped) }
}
