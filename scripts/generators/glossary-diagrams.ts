/**
 * Draws the diagrams of the glossary from sample batches, as `musig inspect … --svg` would. A test
 * checks that the stored diagrams are up to date.
 *
 *   node --import tsx scripts/generators/glossary-diagrams.ts
 */
import { writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { drawSignatureSvg } from '../../src/lib/inspect/signature/signature-svg.js'
import { drawTimelineSvg } from '../../src/lib/inspect/timeline/timeline-svg.js'
import { drawTreeSvg } from '../../src/lib/inspect/tree/tree-svg.js'
import { sampleSignature, sampleTree } from '../../test/inspect/sample-data.js'
import { sampleTimeline } from '../../test/inspect/sample-timeline.js'

/** Returns the SVG text of each diagram, keyed by its file name in docs/images. */
export function glossaryDiagrams(): Record<string, string> {
  return {
    'tree.svg': drawTreeSvg(sampleTree(5)),
    'phases.svg': drawTimelineSvg(sampleTimeline(5, 1, { slow: true })),
    'ballot.svg': drawTimelineSvg(sampleTimeline(5, 1, { recovers: true })),
    'signature.svg': drawSignatureSvg([sampleSignature(5, 2, 16)]),
  }
}

if (process.argv[1] === fileURLToPath(import.meta.url))
  for (const [name, svg] of Object.entries(glossaryDiagrams()))
    writeFileSync(new URL(`../../docs/images/${name}`, import.meta.url), `${svg.trimEnd()}\n`)
