/**
 * Installs the package as a user would, but without a registry: packs it, unpacks it into
 * node_modules of an empty project, and provides only its declared dependencies. An undeclared
 * import therefore fails. Packing takes ten seconds, so only the long tests pack. The short tests
 * copy the files that package.json lists instead.
 */
import { execFileSync, spawn } from 'node:child_process'
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { isLongRun } from '../long-run.js'

const ROOT = fileURLToPath(new URL('../..', import.meta.url))
const TIME_LIMIT_MS = 300_000

/** What a program printed, and how it ended. */
export interface Ended {
  code: number
  stdout: string
  stderr: string
}

/**
 * Packs the package with npm, which takes seconds. Among the test files that share a folder, the
 * first one packs and the others wait.
 */
function packed(shared: string): string {
  const [file, making] = [join(shared, 'package.tgz'), join(shared, 'packing')]
  if (mkdirSync(making, { recursive: true }) !== undefined) {
    const pack = ['pack', '--ignore-scripts', '--json', '--pack-destination', making]
    const [{ filename }] = JSON.parse(
      execFileSync('npm', pack, { cwd: ROOT, encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] }),
    )
    renameSync(join(making, filename), file)
  }
  for (
    const end = Date.now() + TIME_LIMIT_MS;
    !existsSync(file);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 50)
  )
    if (Date.now() > end) throw new Error('another test file was to pack the package, and did not')
  return file
}

/** Copies the files that package.json lists to a new folder, without applying its exclusions. */
function copyPackage(folder: string): void {
  const { files } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as { files: string[] }
  const present = ['package.json', ...files].filter((name) => existsSync(join(ROOT, name)))
  for (const name of present) {
    const parent = dirname(join(folder, name))
    mkdirSync(parent, { recursive: true })
    execFileSync('cp', ['-R', name, parent], { cwd: ROOT })
  }
}

export class Project {
  readonly folder = mkdtempSync(join(tmpdir(), 'musig-project-'))
  /** The path of the installed package in the project. */
  readonly installed = join(this.folder, 'node_modules', 'musig-paxos')

  /** `also`: further packages that the project itself depends on. */
  constructor(also: readonly string[] = []) {
    const modules = dirname(this.installed)
    mkdirSync(modules)
    if (isLongRun) {
      execFileSync('tar', ['-xzf', packed(process.env['MUSIG_TEST_SHARED'] ?? this.folder), '-C', this.folder])
      renameSync(join(this.folder, 'package'), this.installed)
    } else copyPackage(this.installed)
    const { dependencies } = JSON.parse(readFileSync(join(this.installed, 'package.json'), 'utf8'))
    for (const name of [...Object.keys(dependencies), ...also]) {
      mkdirSync(dirname(join(modules, name)), { recursive: true })
      symlinkSync(join(ROOT, 'node_modules', name), join(modules, name))
    }
    this.write('package.json', JSON.stringify({ name: 'project', private: true, type: 'module' }))
  }

  /** Writes a file of the project, and gives its path. */
  write(name: string, content: string | Uint8Array): string {
    const path = join(this.folder, name)
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, content)
    return path
  }

  /** Runs node in the project. */
  async node(args: readonly string[], env: Record<string, string> = {}): Promise<Ended> {
    const child = spawn(process.execPath, args, {
      cwd: this.folder,
      env: { ...process.env, ...env },
      stdio: ['ignore', 'pipe', 'pipe'],
      timeout: TIME_LIMIT_MS,
    })
    const ended: Ended = { code: -1, stdout: '', stderr: '' }
    child.stdout.setEncoding('utf8').on('data', (text: string) => {
      ended.stdout += text
    })
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      ended.stderr += text
    })
    ended.code = await new Promise((resolve, reject) =>
      child.on('close', (code) => resolve(code ?? -1)).on('error', reject),
    )
    return ended
  }

  remove(): void {
    rmSync(this.folder, { recursive: true, force: true })
  }
}
