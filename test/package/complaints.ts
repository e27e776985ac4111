/** Runs an accessibility checker on a page. */
import axe from 'axe-core'
import type { Page } from 'playwright-core'

/** The checks for each colour scheme. In the dark scheme only the colours differ. */
const CHECKED = { light: 'axe.run()', dark: "axe.run({ runOnly: ['cat.color'] })" }

/** Returns the accessibility violations in the light and dark schemes. */
export async function complaints(page: Page): Promise<string[]> {
  const found: string[] = []
  await page.evaluate(axe.source)
  for (const colorScheme of ['light', 'dark'] as const) {
    await page.emulateMedia({ colorScheme })
    const { violations } = (await page.evaluate(CHECKED[colorScheme])) as axe.AxeResults
    found.push(
      ...violations.flatMap(({ id, nodes }) => nodes.map(({ html }) => `${colorScheme}: ${id}: ${html.slice(0, 200)}`)),
    )
  }
  return found
}
