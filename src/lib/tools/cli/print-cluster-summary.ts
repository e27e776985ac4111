/** Prints what an operator reviews before running a cluster. */

interface Summary {
  lines: readonly string[]
  signerRows: string[][]
  accessRows: string[][]
  fingerprint: string
}

interface Output {
  log: (line: string) => void
  table: (head: string[], rows: string[][]) => void
}

export function printClusterSummary({ lines, signerRows, accessRows, fingerprint }: Summary, output: Output): void {
  for (const line of lines) output.log(line)
  output.table(['name', 'address', 'public key'], signerRows)
  if (accessRows.length > 0) output.table(['admitted', 'role', 'web pages'], accessRows)
  output.log(`Fingerprint: ${fingerprint}`)
}
