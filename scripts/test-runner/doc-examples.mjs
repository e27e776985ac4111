/**
 * Runs the `sh` and `js` blocks of the hand-written documentation pages verbatim, each page in a
 * shell of its own. A page fails if a command exits with a code other than 0, or other than the
 * code in its comment `# exit code N`. Removes all clusters after each page.
 *
 *   node scripts/test-runner/doc-examples.mjs [--install-from SOURCE] [PAGE…]
 *
 * With `--install-from`, the pages install SOURCE, such as a git URL or the absolute path of an
 * archive, instead of the clone.
 */
import { spawn } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { homedir, tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import { parseArgs } from 'node:util'
import { main, ready, root } from '../build/ready.mjs'

const PAGE_TIME_LIMIT_MS = 1_200_000

/**
 * The README runs first, because it installs the package for the other pages. Above its section on
 * installing, the first block needs that installation and runs after it. The other blocks there run
 * the tests, and are skipped.
 */
const [README, INSTALL_HEADING] = ['README.md', '\n## Install']
const SKIPPED = [
  // A test runs this page, which needs a browser, a database and edits between its commands.
  'docs/tutorial.md',
  // This page is generated, and its examples are fragments.
  'docs/reference/library.md',
]

const INSTALL = 'npm install --global "$SOURCE"'
const STOP_JOBS_AT_EXIT = `trap 'kill $(jobs -p) 2>/dev/null || true' EXIT`
const REMOVE_CLUSTERS =
  'for name in $(ls "$MUSIG_HOME/clusters" 2>/dev/null); do musig cluster rm --cluster "$name" || true; done'

/** @param {string} page */
const textOf = (page) => readFileSync(join(root, page), 'utf8')

/** The hand-written pages that have commands. */
function pagesWithCommands() {
  const docs = readdirSync(join(root, 'docs'), { recursive: true, encoding: 'utf8' })
    .sort()
    .map((name) => `docs/${name}`)
  const examples = ['examples/auction/README.md', 'examples/front-running.md', 'examples/python/README.md']
  return [README, ...docs, ...examples].filter(
    (page) => page.endsWith('.md') && !SKIPPED.includes(page) && /^```sh$/m.test(textOf(page)),
  )
}

/**
 * Joins the code blocks of a page into one shell script.
 * @param {string} page
 */
function scriptOf(page) {
  const text = textOf(page)
  if (page !== README) return blocksOf(text).join('')
  const [opening] = blocksOf(text)
  const [installation, ...rest] = blocksOf(text.slice(text.indexOf(INSTALL_HEADING)))
  return [installation, opening, ...rest].join('')
}

/**
 * Returns each code block of a text as shell commands.
 * @param {string} text
 */
function blocksOf(text) {
  return [...text.matchAll(/^```(sh|js)\n(.*?)^```$/gms)].map(([, language, code = '']) =>
    language === 'sh' ? checkExitCodes(code) : `node --input-type=module <<'PROGRAM'\n${code}PROGRAM\n`,
  )
}

/**
 * Rewrites each command with an `# exit code N` comment so that the shell checks that code.
 * @param {string} commands
 */
function checkExitCodes(commands) {
  const ending = /^(.*\S)\s+# exit code (\d+)$/gm
  return commands.replace(
    ending,
    (_, command, code) => `code=0; ${command} || code=$?; [ $code -eq ${code} ] # exit code ${code}`,
  )
}

/**
 * Runs a script, and returns its exit code.
 * @param {string} script @param {string} cwd @param {NodeJS.ProcessEnv} env
 * @returns {Promise<number>}
 */
function bash(script, cwd, env) {
  const child = spawn('bash', ['-evo', 'pipefail', '-c', script], {
    cwd,
    env,
    stdio: ['ignore', 'inherit', 'inherit'],
    timeout: PAGE_TIME_LIMIT_MS,
  })
  return new Promise((resolve, reject) => child.on('close', (code) => resolve(code ?? 1)).on('error', reject))
}

/**
 * Returns an environment whose home folder and global installs are in `folder`. npm still uses the
 * user's own settings and cache.
 * @param {string} folder
 */
function environmentIn(folder) {
  const installed = join(folder, 'installed')
  mkdirSync(installed)
  return {
    ...process.env,
    HOME: folder,
    MUSIG_HOME: join(folder, 'musig'),
    NO_COLOR: '1',
    npm_config_userconfig: join(homedir(), '.npmrc'),
    npm_config_cache: join(homedir(), '.npm'),
    npm_config_prefix: installed,
    PATH: `${join(installed, 'bin')}${delimiter}${process.env['PATH']}`,
  }
}

/**
 * Runs the pages in order, and returns those that failed.
 * @param {string[]} pages @param {string} folder
 * @param {string | undefined} source what to install instead of the clone
 */
async function runPages(pages, folder, source) {
  const env = { ...environmentIn(folder), SOURCE: source ?? root }
  if (!pages.includes(README) && (await bash(INSTALL, folder, env)) !== 0)
    throw new Error('the package could not be installed; see the output above')
  const failed = []
  for (const page of pages) {
    console.log(`\n--- ${page}`)
    const started = performance.now()
    const empty = join(folder, 'work', page)
    mkdirSync(empty, { recursive: true })
    // The clone is built already, and another build would replace files that other tests are using.
    const commands = page === README ? scriptOf(page).replace('npm run build\n', '') : scriptOf(page)
    const script = source ? commands.replace(/^(npm install .*)"\$CLONE"/gm, '$1"$$SOURCE"') : commands
    // The README sets CLONE itself, to the folder in which it starts.
    const cwd = page === README && !source ? root : empty
    const code = await bash(`${STOP_JOBS_AT_EXIT}\n${script}`, cwd, {
      ...env,
      CLONE: page === README ? undefined : root,
    })
    const seconds = Math.round((performance.now() - started) / 1000)
    console.log(`--- ${page} ${code === 0 ? 'passed' : `failed with exit code ${code}`} after ${seconds} s`)
    if (code !== 0) failed.push(page)
    await bash(REMOVE_CLUSTERS, folder, env)
  }
  return failed
}

await main(async () => {
  const { values, positionals } = parseArgs({ options: { 'install-from': { type: 'string' } }, allowPositionals: true })
  const source = values['install-from']
  const known = pagesWithCommands()
  const unknown = positionals.find((page) => !known.includes(page))
  if (unknown !== undefined) throw new Error(`${unknown} is not a page with commands; choose from ${known.join(', ')}`)
  if (!source) ready()
  const pages = known.filter((page) => positionals.length === 0 || positionals.includes(page))
  const folder = mkdtempSync(join(tmpdir(), 'musig-pages-'))
  try {
    const failed = await runPages(pages, folder, source)
    if (failed.length > 0)
      throw new Error(`an example failed in ${failed.join(', ')}; see the page's last command above`)
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
  console.log('\nall documentation examples passed')
})
