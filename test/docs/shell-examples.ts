/** Runs the code blocks of a documentation page as they are printed. */
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'

/** Returns the text of a page of docs/. */
export function pageText(name: string): string {
  return readFileSync(new URL(`../../docs/${name}`, import.meta.url), 'utf8')
}

/** Returns the code blocks of a text that are in this language. */
export function blocksOf(text: string, language: string): string[] {
  return [...text.matchAll(new RegExp(`^\`\`\`${language}\\n(.*?)^\`\`\`$`, 'gms'))].map(([, code = '']) => code)
}

/** Whether a shell command succeeds, for example because it finds a program. */
export function succeeds(command: string): boolean {
  return spawnSync('bash', ['-c', command]).status === 0
}

/**
 * Runs commands in Bash, and returns their output. Throws if one fails, or ends with another code
 * than its comment `# exit code N` states.
 */
export function runShell(commands: string, cwd: string, variables: Record<string, string> = {}): string {
  const script = commands.replace(/^(.*\S)\s+# exit code (\d+)$/gm, 'code=0; $1 || code=$$?; [ $$code -eq $2 ]')
  const options = { cwd, env: { ...process.env, ...variables }, encoding: 'utf8', timeout: 200_000 } as const
  const { status, stdout, stderr } = spawnSync('bash', ['-eo', 'pipefail', '-c', script], options)
  if (status !== 0) throw new Error(`the commands ended with code ${status}:\n${stdout}${stderr}`)
  return stdout
}
