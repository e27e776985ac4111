/**
 * The style sheet that the explorer, the Play page and reports share: the design tokens, the plain
 * elements, and the classes of `components.tsx`. A page adds only the rules for its own layout.
 */
import { PALETTE } from './colours.js'

/** The colours of the diagrams, the background of the page, and that of table heads and code. */
const COLOURS = { ...PALETTE, canvas: ['#f3f5f9', '#05080d'], shade: ['#f6f8fa', '#161b22'] }

const theme = (side: 0 | 1) =>
  Object.entries(COLOURS)
    .map(([name, values]) => `--${name}:${values[side]};`)
    .join('')

/** The shared style sheet. A tone class (`good`, `warn`, `bad`, `info`, `faint`) sets `--tone`. */
export const STYLE_SHEET = `
:root{color-scheme:light dark;${theme(0)}}
@media (prefers-color-scheme:dark){:root{${theme(1)}}}
:root{--sans:Inter,system-ui,-apple-system,"Segoe UI",Roboto,sans-serif;--mono:ui-monospace,SFMono-Regular,Menlo,Consolas,monospace}
:root{--small:.8125rem;--normal:.875rem;--large:1rem;--title:1.5rem;--gap:1rem;--pad:1.25rem;--radius:.625rem;--page:80rem}
@media (max-width:40rem){:root{--title:1.25rem;--gap:.75rem;--pad:.875rem}}
@media (min-width:110rem){:root{font-size:125%}}

*{box-sizing:border-box}
body{margin:0;font:var(--normal)/1.5 var(--sans);font-variant-numeric:tabular-nums;color:var(--ink);background:var(--canvas);overflow-wrap:anywhere}
main{display:grid;grid-template-columns:minmax(0,1fr);gap:var(--gap);max-width:var(--page);margin:0 auto;padding:var(--pad) var(--pad) 3rem}
h1,h2,h3,p,ul,ol,dl,dd,pre,figure{margin:0}
h1{font-size:var(--title);line-height:1.25;font-weight:650;letter-spacing:-.015em}
h2{font-size:var(--large);font-weight:600}
h3{font-size:var(--normal);font-weight:600}
strong{font-weight:600}
small{font-size:var(--small);color:var(--faint)}
ul,ol{padding-left:1.25rem}
a{color:var(--info);text-decoration:none;unicode-bidi:isolate}
a:hover,p>a{text-decoration:underline}
code,pre{font:var(--small)/1.5 var(--mono)}
pre{max-height:24rem;overflow:auto;padding:.625rem .75rem;border-radius:.375rem;background:var(--shade);white-space:pre-wrap}
summary{cursor:pointer;font-weight:500}
details[open]>summary{margin-bottom:.75rem}
:focus-visible{outline:2px solid var(--info);outline-offset:2px}
::placeholder{color:var(--faint);opacity:1}
.good{--tone:var(--good)}.warn{--tone:var(--warn)}.bad{--tone:var(--bad)}.info{--tone:var(--info)}.faint{--tone:var(--faint)}
.good,.warn,.bad,.info,.faint{color:color-mix(in srgb,var(--tone) 85%,var(--ink));--tint:color-mix(in srgb,var(--tone) 7%,var(--paper));--edge:color-mix(in srgb,var(--tone) 35%,var(--paper))}
.row{display:flex;flex-wrap:wrap;gap:.5rem .75rem;align-items:center}
.stack{display:grid;grid-template-columns:minmax(0,1fr);gap:.75rem;align-content:start}
.unseen{position:absolute;width:1px;height:1px;overflow:hidden;clip-path:inset(50%);white-space:nowrap}

button,.button,input,select{max-width:100%;font:inherit;color:var(--ink);background:var(--paper);border:1px solid var(--rule);border-radius:.375rem;padding:.3125rem .75rem}
input,select{border-color:color-mix(in srgb,var(--faint) 60%,var(--paper))}
input[type=range]{padding:0;accent-color:var(--info)}
button,.button{cursor:pointer;font-weight:500;box-shadow:0 1px 1px #0000000d}
button:hover,.button:hover{background:var(--shade);text-decoration:none}
button:disabled{opacity:.5;cursor:default}
button.primary,button[aria-pressed=true]{background:var(--info);border-color:var(--info);color:var(--paper)}
button.danger{color:var(--bad)}
button.danger.primary{background:var(--bad);border-color:var(--bad);color:var(--paper)}

.top{${theme(1)}--paper:#1a2740;--shade:#243352;--rule:#33446a;--faint:#b4bfd3;color:var(--ink);background:#0f1a30;color-scheme:dark}
.top>div{display:flex;flex-wrap:wrap;gap:.5rem 1.25rem;align-items:center;max-width:var(--page);min-height:3.5rem;margin:0 auto;padding:.625rem var(--pad)}
.brand{display:flex;gap:.5rem;align-items:center;font-size:var(--large);font-weight:650;color:var(--ink);white-space:nowrap}
.brand svg{fill:var(--info);stroke:var(--info)}
.top nav{display:flex;flex-wrap:wrap;gap:.125rem}
.top nav a{padding:.3125rem .625rem;border-radius:.375rem;font-weight:500;color:var(--faint);text-decoration:none}
.top nav a:is(:hover,[aria-current]){color:var(--ink);background:var(--shade)}

.card{min-width:0;padding:var(--pad);background:var(--paper);border:1px solid var(--rule);border-radius:var(--radius);box-shadow:0 1px 2px #0000000a}
.card>.row:first-child{justify-content:space-between}
.badge{display:inline-block;padding:0 .5rem;border:1px solid var(--edge);border-radius:.75rem;background:var(--tint);font-size:var(--small);font-weight:500;line-height:1.375rem;letter-spacing:0}
@media (prefers-color-scheme:dark){.badge{background:var(--paper)}}
.icon{flex:none;width:1em;height:1em;vertical-align:-.14em;fill:none;stroke:currentColor;stroke-width:2;stroke-linecap:round;stroke-linejoin:round}
.badge .icon{margin-right:.25rem}
.notice{padding:.5rem .75rem;border:1px solid var(--edge);border-radius:.375rem;background:var(--tint);color:var(--ink)}
.notice a{color:inherit;text-decoration:underline}
.id{white-space:nowrap}
.id code{font-size:.93em}
.id button{margin:-.25rem 0 -.25rem .125rem;width:1.5rem;height:1.5rem;padding:0;border:0;background:none;box-shadow:none;color:var(--faint);font-size:var(--normal)}
.id button[data-copied]{color:var(--good)}
@media (scripting:none){.id button{display:none}}
.facts{display:grid;grid-template-columns:minmax(5rem,min(22%,10rem)) minmax(0,1fr);gap:.625rem .75rem;align-items:baseline}
.facts dt{color:var(--faint)}
.facts dt::first-letter,th::first-letter{text-transform:uppercase}

.wide{overflow-x:auto;animation:more linear;animation-timeline:scroll(self x)}
@keyframes more{0%,90%{mask-image:linear-gradient(to left,#0000,#000 2.5rem)}}
.wide>svg{display:block;height:auto}
@media (min-width:52rem){.wide>svg:not(.mp-large){max-width:100%}}
table{width:100%;border-collapse:collapse;overflow-wrap:break-word}
th,td{padding:.5rem .75rem;text-align:left;vertical-align:baseline}
th{font-size:var(--small);font-weight:500;color:var(--faint);background:var(--shade);white-space:nowrap}
td{border-top:1px solid color-mix(in srgb,var(--rule) 55%,var(--paper))}
td .badge{white-space:nowrap}
@media (max-width:40rem){
.stacked :is(table,tbody,tr,td){display:block;overflow-wrap:anywhere}
.stacked thead{display:none}
.stacked tr{padding:.5rem 0;border-top:1px solid var(--rule)}
.stacked td{padding:.125rem 0;border:0}
.stacked td::before{content:attr(data-of)": ";color:var(--faint)}
}
@media print{.wide{overflow:visible}.wide>svg{max-width:100%}.card{break-inside:avoid}details::details-content{content-visibility:visible;display:block}}
`
