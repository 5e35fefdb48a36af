// Zooms and pans the charts, and selects operations and periods.
// Times are in microseconds. Text from the run is
// inserted only as text nodes, never as HTML.
document.documentElement.classList.add("scripted");
const byId = (id) => document.getElementById(id);
const make = (tag, className, ...content) => {
  const e = document.createElement(tag);
  e.className = className;
  e.append(...content);
  return e;
};
const link = (text, act) => {
  const b = make("button", "link", text);
  b.addEventListener("click", act);
  return b;
};
const number = (n) => n.toLocaleString("en-US");
const seconds = (t, digits = 3) => `${(t / 1e6).toFixed(digits)} s`;
const opOf = ([first, lines, call, took, kind, dot, text]) => ({ first, last: first + lines, call, done: call + took, kind, dot, text });

const axis = byId("axis"), plots = [...axis.querySelectorAll(".plot")], latency = plots[0];
const view = { from: 0, width: run.span };
const narrowest = Math.min(run.span, Math.max(5000, run.span / 50000));
let carried = { ops: [], total: 0, messages: {} }, picked = null;
const byIndex = new Map();

const served = location.protocol === "http:" && /\/runs\/[^/]+\/$/.test(location.pathname);
const note = (...content) => make("p", "more", ...content);
const isTyping = (e) => e.target.matches("input:not([type=checkbox]), select");

// The embedded data is decompressed asynchronously, so the page renders before it is ready.
const decompress = async (base64) => {
  const bytes = Uint8Array.from(atob(base64), (c) => c.charCodeAt(0));
  return new Response(new Blob([bytes]).stream().pipeThrough(new DecompressionStream("gzip"))).json();
};
const loaded = (async () => {
  carried = await decompress(run.ops);
  carried.ops = carried.ops.map(opOf);
  for (const op of carried.ops) byIndex.set(op.first, op).set(op.last, op);
})();
loaded.catch((err) => byId("picked").replaceChildren(`This browser cannot decompress the operations: ${err.message}`));

// An operation's coordinates on the latency chart, from 0 to 1, with the origin at the bottom left.
const xOf = (op) => (op.done - view.from) / view.width;
const yOf = (op) => Math.min(Math.log(Math.max((op.done - op.call) / run.scale[0], 1)) / Math.log(run.scale[1] / run.scale[0]), 1);
const inView = (op) => xOf(op) >= 0 && xOf(op) <= 1;

// The full view plots all operations. A zoomed view plots only those embedded in the page.
const dots = [...latency.querySelectorAll(".dot")].map((path) => ({ path, whole: path.getAttribute("d") }));
const drawDots = (zoomed) => {
  for (const { path, whole } of dots) {
    const places = new Set(), kind = path.classList[1];
    for (const op of zoomed ? carried.ops : []) {
      if (!op.dot || op.kind !== kind || !inView(op)) continue;
      places.add(`M${((view.from + view.width * Math.round(xOf(op) * 1000) / 1000) * 1000 / run.span).toFixed(6)} ${Math.round(200 - 200 * yOf(op))}v0`);
    }
    const d = zoomed ? [...places].join("") : whole;
    if (d !== path.getAttribute("d")) path.setAttribute("d", d);
  }
};

const drawTicks = () => {
  const row = axis.querySelector(".xaxis"), least = view.width / Math.max(row.clientWidth / 90, 2);
  const power = 10 ** Math.floor(Math.log10(least)), step = [1, 2, 5, 10].map((f) => f * power).find((s) => s >= least);
  const ticks = [];
  for (let t = Math.ceil(view.from / step) * step; t <= view.from + view.width; t += step) {
    const at = 100 * (t - view.from) / view.width, tick = make("span", "", seconds(t, Math.max(0, 6 - Math.floor(Math.log10(step)))));
    tick.style.left = `${at}%`;
    tick.style.transform = `translateX(${at > 97 ? -100 : -50}%)`;
    ticks.push(tick);
  }
  row.replaceChildren(...ticks);
};

const ring = make("i", "pick ring"), lines = plots.map((p) => p.appendChild(make("i", "pick")));
latency.append(ring);
const periodMarks = plots.map((p) => p.appendChild(make("i", "period")));
let marked = [0, run.span];
// markPeriod tints a period, unless it fills the view.
const markPeriod = (from, to) => {
  marked = [from, to];
  for (const mark of periodMarks) {
    mark.style.cssText = `--a:${100 * from / run.span};--b:${100 * to / run.span}`;
    mark.hidden = from <= view.from && to >= view.from + view.width;
  }
};
const draw = () => {
  const zoomed = view.width < run.span, long = view.width > 600e6; // the per-second p99 lines would hide the dots
  axis.classList.toggle("long", long);
  axis.classList.toggle("zoomed", zoomed);
  axis.style.setProperty("--from", 100 * view.from / run.span);
  axis.style.setProperty("--zoom", run.span / view.width);
  for (const svg of axis.querySelectorAll("svg")) svg.setAttribute("viewBox", `${1000 * view.from / run.span} 0 ${1000 * view.width / run.span} 200`);
  markPeriod(...marked);
  drawDots(zoomed);
  drawTicks();
  for (const mark of [ring, ...lines]) {
    mark.hidden = !picked || !inView(picked) || (mark === ring && picked.kind === "fault");
    if (picked) mark.style.left = `${100 * xOf(picked)}%`;
  }
  if (picked) ring.style.bottom = `${100 * yOf(picked)}%`;
  const sampled = zoomed && carried.ops.length < carried.total;
  byId("range").textContent = `${seconds(view.from)} to ${seconds(view.from + view.width)}${sampled ? "; the dots are a sample" : ""}${long ? "; zoom in for the p99" : ""}`;
};

const show = (from, width) => {
  view.width = Math.min(Math.max(width, narrowest), run.span);
  view.from = Math.min(Math.max(from, 0), run.span - view.width);
  draw();
};
// moveTo is for the user's zooming and panning, which the list of events follows.
const moveTo = (from, width) => {
  show(from, width);
  followView();
};
// zoom scales the view around a fixed point, given as a fraction of the chart's width.
const zoom = (factor, at) => {
  const width = Math.min(Math.max(view.width / factor, narrowest), run.span);
  moveTo(view.from + (view.width - width) * at, width);
};

const pick = (op) => {
  picked = op;
  const box = byId("picked");
  if (!op) {
    const part = `This file has ${number(carried.ops.length)} of the run's ${number(carried.total)} operations: the witnesses, those around the first incident, and a sample. `;
    box.replaceChildren(make("span", "more", `${carried.ops.length < carried.total ? part : ""}Click on the chart to see an operation, or drag across it to list a period.`));
    return draw();
  }
  const took = op.last === op.first ? "" : `, took ${((op.done - op.call) / 1000).toFixed(2)} ms`;
  box.replaceChildren(make("b", op.kind, `op ${op.last} at ${seconds(op.done)}${took}`), " ", make("span", "", op.text), " ", ...linksOf(op));
  draw();
};
const choose = (op) => {
  pick(op);
  record();
};
// bring zooms to and selects an operation that was clicked elsewhere on the page. The list of events passes
// show, so that it keeps its rows.
const bring = (op, move = moveTo) => {
  const width = Math.min(view.width, 4e6);
  move(op.done - width / 2, width);
  choose(op);
};
const attend = () => {
  byId("charts").scrollIntoView();
  axis.focus({ preventScroll: true });
};
const step = (by) => {
  const ops = carried.ops, at = ops.indexOf(picked), now = picked ? picked.done : view.from + view.width / 2;
  const next = at >= 0 ? ops[at + by] : by > 0 ? ops.find((op) => op.done >= now) : ops.findLast((op) => op.done <= now);
  if (!next) return;
  if (!inView(next)) moveTo(next.done - view.width / 2, view.width);
  choose(next);
};

const centre = () => (picked && inView(picked) ? xOf(picked) : 0.5);
const keys = new Map(Object.entries({
  "+": () => zoom(2, centre()), "=": () => zoom(2, centre()), "-": () => zoom(0.5, centre()), 0: () => moveTo(0, run.span),
  ArrowLeft: () => moveTo(view.from - view.width / 4, view.width), ArrowRight: () => moveTo(view.from + view.width / 4, view.width),
  n: () => step(1), p: () => step(-1), Escape: () => choose(null),
}));
byId("charts").addEventListener("keydown", (e) => {
  if (!keys.has(e.key) || e.ctrlKey || e.metaKey || e.altKey || e.target.closest("input, #found .scroll, #window")) return;
  e.preventDefault();
  keys.get(e.key)();
});
addEventListener("click", async (e) => {
  const data = e.target.closest("button")?.dataset ?? {};
  if (data.key) keys.get(data.key)();
  if (data.op) {
    await loaded;
    const op = byIndex.get(Number(data.op));
    if (op) bring(op);
    attend();
  }
});
// Pan to a fault or anomaly that receives keyboard focus while it is outside the view.
axis.addEventListener("focusin", (e) => {
  if (!e.target.matches("a:focus-visible")) return;
  const at = e.target.style.getPropertyValue("--a") * run.span / 100;
  if (at < view.from || at > view.from + view.width) moveTo(at - view.width / 4, view.width);
});

const partAt = (e) => {
  const r = latency.getBoundingClientRect();
  return Math.min(Math.max((e.clientX - r.left) / r.width, 0), 1);
};
// Do not capture the wheel while the user is scrolling the page past the charts.
let wheeled = -Infinity;
addEventListener("wheel", (e) => { if (!e.defaultPrevented) wheeled = e.timeStamp; }, { passive: true });
axis.addEventListener("wheel", (e) => {
  const unit = e.deltaMode ? 30 : 1, sideways = Math.abs(e.deltaX) > Math.abs(e.deltaY);
  if (!e.ctrlKey && (e.timeStamp - wheeled < 400 || (view.width === run.span && (e.deltaY > 0 || sideways)))) return;
  e.preventDefault();
  if (sideways) moveTo(view.from + view.width * e.deltaX * unit / latency.clientWidth, view.width);
  else zoom(2 ** (-e.deltaY * unit / 200), partAt(e));
}, { passive: false });

// nearest returns the operation closest to the pointer. Vertical distance counts only on the latency chart.
const nearest = (e) => {
  const r = latency.getBoundingClientRect(), high = latency.contains(e.target);
  let best = null, least = Infinity;
  for (const op of carried.ops) {
    const far = Math.hypot(r.left + xOf(op) * r.width - e.clientX, high ? r.bottom - yOf(op) * r.height - e.clientY : 0);
    if (op.dot && inView(op) && far < least) [best, least] = [op, far];
  }
  return best;
};
// Dragging selects a period, or pans with Shift.
let drag = null;
const timeAt = (e) => view.from + partAt(e) * view.width;
const draggedPeriod = (e) => [drag.at, timeAt(e)].sort((a, b) => a - b);
axis.addEventListener("pointerdown", (e) => {
  if (e.button === 0 && !e.target.closest("a")) drag = { x: e.clientX, from: view.from, at: timeAt(e), pans: e.shiftKey, moved: false };
});
addEventListener("pointermove", (e) => {
  if (!drag || !(drag.moved ||= Math.abs(e.clientX - drag.x) > 4)) return;
  axis.classList.toggle("dragged", drag.pans);
  if (drag.pans) moveTo(drag.from - (e.clientX - drag.x) / latency.clientWidth * view.width, view.width);
  else markPeriod(...draggedPeriod(e));
});
for (const event of ["pointerup", "pointercancel"]) addEventListener(event, (e) => {
  if (!drag) return;
  if (event === "pointercancel") update();
  else if (drag.moved && !drag.pans) selectPeriod(...draggedPeriod(e));
  else if (!drag.moved && e.target.closest(".plot")) choose(nearest(e));
  drag = null;
  axis.classList.remove("dragged");
});
addEventListener("resize", drawTicks);

const tip = byId("tip");
const tipText = (t) => {
  const s = run.seconds[Math.floor(t / 1e6)] || [0, 0, 0, 0, ""], slack = view.width / 600;
  const texts = [seconds(t), `ok ${s[0]}  weak ${s[1]}  info ${s[2]}  fail ${s[3]} in this second`];
  if (s[4]) texts.push(s[4]);
  for (const f of run.faults) if (f[0] * 1000 <= t + slack && t - slack <= f[1] * 1000) texts.push(f[2]);
  return texts.join("\n");
};
// moveCursor moves the vertical line to a fraction of the chart's width. It is hidden outside the view.
const moveCursor = (at) => {
  for (const cursor of axis.querySelectorAll(".cursor")) {
    cursor.hidden = at < 0 || at > 1;
    cursor.style.left = `${at * 100}%`;
  }
};
for (const plot of plots) {
  plot.addEventListener("pointerleave", () => {
    tip.hidden = true;
    moveCursor(-1);
  });
  plot.addEventListener("pointermove", (e) => {
    const at = partAt(e), box = byId("charts").getBoundingClientRect(), x = e.clientX - box.left;
    moveCursor(at);
    tip.textContent = tipText(view.from + at * view.width);
    tip.hidden = false;
    tip.style.left = `${Math.max(x + 24 + tip.offsetWidth > box.width ? x - 14 - tip.offsetWidth : x + 14, 0)}px`;
    tip.style.top = `${e.clientY - box.top + 14}px`;
  });
}
draw();
