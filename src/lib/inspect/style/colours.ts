/** The colours of all pages and diagrams. */

/**
 * The value of each colour in the light and dark themes. Cards and diagrams have the background
 * `paper`. The line colours follow the colour-blind-safe Okabe–Ito palette, adjusted for contrast.
 */
export const PALETTE = {
  ink: ['#1f2328', '#e6edf3'],
  faint: ['#5b636c', '#9da7b1'],
  rule: ['#d0d7de', '#373e47'],
  paper: ['#ffffff', '#0d1117'],
  good: ['#1a7f37', '#3fb950'],
  warn: ['#8a5300', '#e3a008'],
  bad: ['#c9242f', '#ff7b72'],
  info: ['#0969da', '#58a6ff'],
  line0: ['#0060a8', '#56b4e9'],
  line1: ['#b34a00', '#ff9a4d'],
  line2: ['#00735a', '#2fd1a5'],
  line3: ['#a03d78', '#f29fd0'],
  line4: ['#7a5c00', '#e8c547'],
  line5: ['#5b3fb8', '#b39dff'],
  line6: ['#b3202c', '#ff8a80'],
} as const satisfies Record<string, readonly [light: string, dark: string]>
