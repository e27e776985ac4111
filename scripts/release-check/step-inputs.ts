/**
 * Finds the files that can affect a step of the release check, so that a corrected test or page
 * repeats only the steps that use it. Any other change repeats all tests and chaos runs.
 */
import { createHash } from 'node:crypto'
import { posix } from 'node:path'

/** The files of a commit. */
export interface SourceTree {
  /** The git object id of each file, by its path. */
  objects: ReadonlyMap<string, string>
  read(path: string): string
}

const isPage = (path: string): boolean => path.endsWith('.md') || path.startsWith('docs/')
const isTest = (path: string): boolean => path.startsWith('test/')

/** Computes the digest of each step's inputs. */
export class StepInputs {
  readonly #imports = new Map<string, string[]>()
  readonly #product: string[]
  readonly #pages: string[]
  /** The files under test/ that no test imports, such as data and programs that tests start. */
  readonly #fixtures: string[]

  constructor(private readonly tree: SourceTree) {
    const paths = [...tree.objects.keys()]
    for (const path of paths.filter((path) => isTest(path) && /\.(tsx?|mjs)$/.test(path)))
      this.#imports.set(path, this.#importsOf(path))
    const imported = new Set(this.#withImports(paths.filter((path) => isTest(path) && path.endsWith('.test.ts'))))
    this.#fixtures = this.#withImports(paths.filter((path) => isTest(path) && !imported.has(path)))
    this.#pages = paths.filter(isPage)
    this.#product = paths.filter((path) => !isTest(path) && !isPage(path) && !path.startsWith('scripts/release-check/'))
  }

  /** The digest of everything except tests and documentation. */
  ofProduct(): string {
    return this.#digest(this.#product)
  }

  /** The digest for a test file. It covers the documentation if the test reads or names a page. */
  ofTest(path: string, readsPages: boolean): string {
    const own = this.#withImports([path])
    const usesPages = readsPages || own.some((file) => /\.md['`]/.test(this.tree.read(file)))
    return this.#digest([...this.#product, ...this.#fixtures, ...own, ...(usesPages ? this.#pages : [])])
  }

  /** Returns the files under test/ that a module refers to by a relative path. */
  #importsOf(path: string): string[] {
    return [...this.tree.read(path).matchAll(/'(\.\.?\/[^']+)'/g)]
      .map(([, target = '']) => posix.join(posix.dirname(path), target))
      .flatMap((target) => [target, ...['.ts', '.tsx'].map((extension) => target.replace(/\.js$/, extension))])
      .filter((target) => isTest(target) && this.tree.objects.has(target))
  }

  #withImports(paths: readonly string[]): string[] {
    const found = new Set(paths)
    for (const path of found) for (const target of this.#imports.get(path) ?? []) found.add(target)
    return [...found]
  }

  #digest(paths: readonly string[]): string {
    const lines = [...new Set(paths)].sort().map((path) => `${path} ${this.tree.objects.get(path)}`)
    return createHash('sha256').update(lines.join('\n')).digest('hex')
  }
}
