/** The layout rules of explorer pages and reports, which follow the shared style sheet. */

/** The rules, grouped by the part of a page that they arrange. */
export const PAGE_STYLE = `
#content{display:grid;grid-template-columns:minmax(0,1fr);gap:var(--gap)}
#stopped{position:sticky;top:.5rem;z-index:1}
#stopped:empty,[hidden],main:has(#evicted) #actions{display:none!important}
main:has(#stopped:not(:empty)) #content{filter:grayscale(1)}
.cluster{padding-left:1.25rem;border-left:1px solid var(--rule);font-weight:500}
search{flex:0 1 22rem;margin-left:auto}
search form{display:flex;gap:.375rem}
search input{flex:1;min-width:0;border-color:var(--rule)}
search button{flex:none}
.title{padding:.25rem 0}
.title .id code{font-size:.85em;font-weight:500;color:var(--faint)}
.pair{display:grid;grid-template-columns:repeat(auto-fit,minmax(min(100%,28rem),1fr));gap:var(--gap)}
.empty{padding:3rem var(--pad);text-align:center}
.stats{display:flex;flex-wrap:wrap;gap:.75rem 2.25rem}
.stats dt{font-size:var(--small);color:var(--faint)}
.stats dd{font-size:var(--title);line-height:1.3;font-weight:600;letter-spacing:-.015em}
.stats small{font-weight:400;letter-spacing:0}
.figures dl>div{flex:1 0 auto}
#participation td+td{white-space:nowrap}
#participation th{white-space:normal}

#health{grid-template-columns:auto minmax(0,1fr) auto;gap:.75rem var(--gap);align-items:center;color:var(--ink);border-color:var(--edge);background:var(--tint)}
#health>.icon{box-sizing:content-box;padding:.45em;border-radius:50%;font-size:var(--title);color:var(--paper);background:var(--tone)}
#health :is(dt,small){color:inherit}
#health h1 strong{font-weight:inherit;color:var(--tone)}
#health ul{grid-column:1/-1;padding-top:.75rem;border-top:1px solid var(--edge)}
.board{display:grid;grid-template-columns:repeat(3,minmax(0,1fr)) minmax(0,1.55fr);grid-template-rows:auto 1fr;gap:var(--gap)}
#network{grid-area:1/4/3;grid-template-rows:auto 1fr auto;align-items:center}
#signers{grid-area:2/1/3/4}
#signers .wide:has(tr:nth-child(17)){max-height:16.5rem}
#signers th{position:sticky;top:0}
#signers td{white-space:nowrap}
#signers td:first-child a{display:inline-block;min-width:1.5rem;font-weight:600}

#network>svg{width:100%;max-width:26rem;margin:0 auto}
#network path{fill:none;stroke-linecap:round;stroke-linejoin:round}
.link{stroke:var(--faint)}
.slow{stroke:var(--warn);stroke-width:2;stroke-dasharray:1 5}
.lost{stroke:var(--bad);stroke-width:1.5;stroke-dasharray:4 5}
.cut{stroke:var(--bad);stroke-width:3}
#network circle{fill:var(--tint);stroke:var(--tone);stroke-width:2}
#network text{fill:var(--ink);font-weight:600;text-anchor:middle;dominant-baseline:central}
#network .warn circle{stroke-dasharray:4 3}
#network .bad circle{fill:var(--tone)}
#network .bad text{fill:var(--paper)}
#network a:hover{text-decoration:none}
.legend{justify-content:center}

.chart{gap:.125rem;padding:var(--gap)}
.chart h2{font-size:var(--small);font-weight:400;color:var(--faint)}
.chart p{font-size:1.25rem;font-weight:600;white-space:nowrap}
.chart small{font-weight:400}
.chart>svg{width:calc(100% - 2.25rem);height:4rem;margin:.625rem 0 1.125rem 2.25rem;overflow:visible}
.chart svg svg{overflow:visible}
.chart text{font-size:.6875rem;fill:var(--faint)}
.chart line{stroke:var(--rule);stroke-width:.5}
.chart path{fill:none;stroke:var(--info);stroke-width:2;stroke-linecap:round;stroke-linejoin:round;vector-effect:non-scaling-stroke}
.chart .dots{stroke-width:5}
.chart .area{fill:var(--info);stroke:none;opacity:.1}
.chart .second{stroke:var(--faint);stroke-width:1.5;stroke-dasharray:2 4}

.transactions td{white-space:nowrap}
.sender:has(.id),.age{white-space:nowrap}
.result .sender:has(>a){white-space:normal;overflow-wrap:anywhere}
.age{display:inline-block}
.sender>svg{width:1em;height:1em;margin-right:.375rem;border-radius:50%;vertical-align:-.15em}
.transactions [data-of=operation]{width:100%;white-space:normal;overflow-wrap:anywhere}
.fields{display:inline-flex;flex-wrap:wrap;gap:.125rem .75rem;align-items:baseline}
.fields .fields{padding:0 .5rem;border-radius:.25rem;background:var(--shade)}
.fields b{padding:0 .5rem;border-radius:.25rem;font-weight:500;background:color-mix(in srgb,var(--info) 12%,var(--paper))}
.transactions [data-of=keys] .fields{width:max-content;max-width:13rem}
.transactions .sender>a{display:inline-block;max-width:9rem;overflow:hidden;text-overflow:ellipsis;vertical-align:bottom}
.score{display:grid;grid-template-columns:auto minmax(0,1fr);gap:.125rem 1rem;align-items:center}
.score>strong{font-size:var(--title);font-weight:600;white-space:nowrap}
.score>p{grid-column:2}
.score>.bar{width:min(100%,20rem);height:1.375rem}
.bar{width:4rem;height:.875rem;overflow:visible;vertical-align:-.1em}
.bar rect{fill:var(--tone)}
.bar .warn{opacity:.4}
.bar .uncounted{fill:var(--rule)}
.bar line{stroke:var(--ink);stroke-width:2}
.lines{white-space:pre-wrap}
.result .facts{row-gap:.75rem}
.facts .stack{gap:.125rem}
figure .wide,:is(#order,#tree,#signatures) .wide,.fold>.wide:has(>svg){border:1px solid var(--rule);border-radius:.375rem}
.wide>svg{margin:0 auto}
.tree .wide>svg{max-width:100%}
.outline{display:none;gap:.5rem;margin-top:.75rem}
.outline ul{margin:0;padding:0;list-style:none}
.outline li li{position:relative;margin-left:.3rem;padding-left:.75rem;border-left:1px solid var(--faint)}
.outline li li:last-child{border-color:transparent}
.outline li li::before{content:"";position:absolute;left:-1px;width:.6rem;height:.8em;border:solid var(--faint);border-width:0 0 1px 1px}
.outline li>div{padding-left:1em;text-indent:-1em}
.outline li small{display:inline-block;margin-left:.375rem;text-indent:0}
.outline b{font-weight:600;color:var(--tone)}
.fold{padding-top:.75rem;border-top:1px solid var(--rule)}
.fold>:not(summary)+*{margin-top:.75rem}
.votes input{flex:1 1 12rem;max-width:30rem}
time{white-space:nowrap}
.to-come{opacity:.15}

.browser{display:grid;grid-template-columns:14rem minmax(0,1fr);gap:var(--gap);align-items:start}
#tables nav{display:grid;gap:.125rem;margin:0 -.5rem}
#tables a,.prefixes a{padding:.25rem .5rem;border-radius:.375rem;overflow-wrap:anywhere}
#tables .index{padding-left:1.25rem;font-size:var(--small)}
#tables [aria-current]{font-weight:600;color:var(--ink);background:var(--shade)}
.prefixes,.filter,.filter label{display:flex;flex-wrap:wrap;gap:.375rem .5rem;align-items:center}
.prefixes a{border:1px solid var(--rule);font-size:var(--small)}
.filter label{flex:1 1 10rem;max-width:24rem;color:var(--faint)}
.filter input{flex:1;width:6rem}
.rows td{white-space:nowrap;overflow:hidden}
.rows th::first-letter{text-transform:none}
.keys td{width:50%;overflow-wrap:anywhere}

#actions h3{color:var(--faint);font-weight:500}
.forms{display:grid;grid-template-columns:repeat(auto-fill,minmax(min(100%,21rem),1fr));gap:.75rem}
.act{padding:.75rem;border:1px solid var(--rule);border-radius:.5rem}
.act .row{gap:.5rem;align-items:end}
.act label{display:grid;flex:1 1 3rem;font-size:var(--small);color:var(--faint)}
.act :is(input,select){width:100%;font-size:var(--normal)}
.act label:has([placeholder^="{"],select){flex-basis:11rem}
.act [role=status]:empty{position:absolute}
.download,#evicted-signers a{text-decoration:underline}
.act code{flex:1 1 auto;color:var(--faint)}
.act .row:has(label) code{flex-basis:100%}
.act .row:not(:has(label)){align-items:center;gap:.75rem}
.able,[data-able] .unable{display:none}
[data-able] .able{display:grid}

@media (min-width:64.01rem){.result .facts{grid-template-columns:repeat(2,5rem minmax(0,1fr))}.transactions :is(th,td):not(:last-child){padding-right:.875rem}.wide>svg:not(.mp-large){zoom:1.15}}
@media screen and (max-width:64rem){.outline{display:grid}.tree .wide,#tree .votes{display:none}}
@media (max-width:64rem){
#health{grid-template-columns:auto minmax(0,1fr)}
.browser{grid-template-columns:minmax(0,1fr)}
#tables nav{display:flex;flex-wrap:wrap;align-items:baseline}
#tables .index{padding-left:.5rem}
#health .stats{grid-column:1/-1}
.board{grid-template-columns:repeat(auto-fit,minmax(14rem,1fr));grid-template-rows:none}
#network,#signers{grid-area:auto/1/auto/-1}
}
@media (max-width:40rem){
.top>div{gap:.375rem .75rem}
.cluster{padding-left:.75rem}
.top nav,search{flex:1 0 100%}
.top nav a{padding-inline:.375rem}
.stats{gap:.75rem 1.25rem;justify-content:space-between}
.figures dl>div{flex:1 0 40%}
#participation :is(th,td){padding:.5rem .375rem}
.facts{grid-template-columns:5rem minmax(0,1fr)}
.transactions :is(table,tbody){display:block}
.transactions thead{display:none}
.transactions tr{display:flex;flex-wrap:wrap;gap:.25rem .75rem;padding:.625rem 0;border-top:1px solid var(--rule)}
.transactions td{padding:0;border:0}
.transactions [data-of=keys],.transactions [data-of=keys] .fields{width:auto;max-width:none;white-space:normal}
.transactions [data-of=status]{margin-left:auto}
.transactions [data-of=operation]{order:1}
.transactions :is([data-of=sender],[data-of=position],[data-of=keys],[data-of=path],[data-of=score]){order:2}
.transactions :is([data-of=sender],[data-of=position],[data-of=keys],[data-of=path],[data-of=score])::before{content:attr(data-of)" ";font-size:var(--small);color:var(--faint)}
}
`
