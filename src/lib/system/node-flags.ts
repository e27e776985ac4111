/**
 * The flags of Node with which signers run (reference/files.md). Node reads them only at its start,
 * so local clusters and the deployment templates pass them.
 */

/**
 * One helper thread for garbage collection and compilation, instead of Node's four, which would
 * compete with the other threads and signers of the machine.
 */
const V8_POOL_FLAG = '--v8-pool-size=1'
/** For processes with one signer: a young generation that outlasts a large batch. */
export const SINGLE_SIGNER_FLAGS = ['--max-semi-space-size=32', V8_POOL_FLAG]
/**
 * For processes with several signers: a larger young generation. Thousands of transactions are in
 * flight at a time, and would otherwise survive several collections and be copied in each.
 */
export const SHARED_PROCESS_FLAGS = ['--max-semi-space-size=64', V8_POOL_FLAG]

/**
 * Returns those of these flags for which this process has no value, and keeps the processes of
 * state machines from inheriting the others through `NODE_OPTIONS`.
 */
export function claimNodeFlags(
  flags: readonly string[],
  { env, execArgv }: Pick<NodeJS.Process, 'env' | 'execArgv'>,
): string[] {
  const options = env['NODE_OPTIONS']?.split(' ')
  if (options) env['NODE_OPTIONS'] = options.filter((option) => !flags.includes(option)).join(' ')
  const nameOf = (flag: string) => flag.replace(/=.*/, '').replaceAll('_', '-')
  const given = new Set([...execArgv, ...(options ?? [])].map(nameOf))
  return flags.filter((flag) => !given.has(nameOf(flag)))
}
