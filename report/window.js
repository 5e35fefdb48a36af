// Shows the selected incident, and lists what happened in the selected period. Times are in
// milliseconds. Must load after chart.js.
const form = byId("filters"), list = byId("entries"), kindBoxes = [...form.elements.kind];
const kindNames = { fault: "fault", leader: "leader change", op: "operation", event: "node event", log: "server log message" };
const pageSize = 200; // rows that are added at a time
const runEnd = Math.floor(run.span / 1000) + 1;
const panelOf = (incident) => (/^\d+$/.test(incident) ? byId(`incident${incident}`) : null);
const panels = [...document.querySelectorAll(".incident")];
const plural = (n, noun) => `${number(n)} ${noun}${n === 1 ? "" : "s"}`;

let saved = null;
const selectedPanel = () => (state.has("incident") ? panelOf(state.get("incident")) : panels[0]);
const selectedPeriod = () => {
  const preset = (selectedPanel() ?? byId("witness"))?.dataset ?? {};
  const bound = (key, otherwise) => {
    const typed = Math.round(1000 * parseFloat(state.get(key)));
    return Math.min(Math.max(Number.isFinite(typed) ? typed : Number(preset[key] ?? otherwise), 0), runEnd);
  };
  return [bound("from", 0), bound("to", runEnd)];
};

// matches applies the filters as WindowQuery defines them.
const matches = (entry, { from, to, node, partition, text }) =>
  Math.round(entry.at_ms) >= from && Math.round(entry.at_ms) <= to &&
  (!node || !entry.nodes || entry.nodes.includes(node)) &&
  (!partition || !entry.partitions || entry.partitions.includes(Number(partition))) &&
  (!text || entry.text.toLowerCase().includes(text.toLowerCase()));

const entryRow = (entry, cited) => {
  const nodes = entry.nodes?.join(",") ?? "", op = byIndex.get(entry.op);
  const whole = entry.text.startsWith(`${nodes}: `) ? entry.text.slice(nodes.length + 2) : entry.text, [first, ...more] = whole.split("\n");
  const text = more.length > 3 ? make("details", "", make("summary", "", `${first} (${plural(more.length, "more line")})`), more.join("\n")) : whole;
  const time = seconds(Math.round(entry.at_ms) * 1000);
  const row = make("div", `entry ${entry.kind}${cited.has(op) ? " cited" : ""}`,
    make("small", "", op ? link(time, () => bring(op, show)) : time), make("i", "", entry.kind), make("b", "", nodes), make("span", "", text));
  if (entry.warning) row.dataset.warning = "";
  row.addEventListener("pointerenter", () => moveCursor((entry.at_ms * 1000 - view.from) / view.width));
  return row;
};

// foldRoutine replaces each series of routine entries with an array of them. A warning is routine if it
// repeats one since the last fault or leader change, apart from its numbers. Other log entries are
// routine if there are many.
const foldRoutine = (entries, cited) => {
  const items = [], warnings = new Set(), hasVerboseLogs = entries.filter((e) => e.kind === "log" && !e.warning).length > 100;
  const isRoutine = (entry) => {
    if (entry.kind === "fault" || entry.kind === "leader") {
      warnings.clear();
      return false;
    }
    if (cited.has(byIndex.get(entry.op))) return false;
    if (!entry.warning) return entry.kind !== "log" || hasVerboseLogs;
    const pattern = `${entry.nodes} ${entry.text.replace(/[-\d][\d,]*/g, "")}`, isRepeated = warnings.has(pattern);
    warnings.add(pattern);
    return isRepeated && entry.kind !== "event";
  };
  let routine = [];
  const flush = () => {
    if (routine.length > 1) items.push(routine); else items.push(...routine);
    routine = [];
  };
  for (const entry of entries) {
    if (isRoutine(entry)) {
      routine.push(entry);
    } else {
      flush();
      items.push(entry);
    }
  }
  flush();
  return items;
};

const foldRow = (entries, cited) => {
  const count = (test) => entries.filter(test).length, repeats = count((e) => e.warning);
  const counts = ["op", "event", "log"].map((kind) => [count((e) => e.kind === kind), kindNames[kind]]).filter(([n]) => n > 0);
  const row = link(`${counts.map(([n, name]) => plural(n, name)).join(", ")}${repeats ? `, with ${plural(repeats, "repeated warning")}` : ""}`, () => {
    const rest = entries.slice(pageSize), rows = entries.slice(0, pageSize).map((e) => entryRow(e, cited));
    row.replaceWith(...rows, ...(rest.length ? [foldRow(rest, cited)] : []));
    rows[0].tabIndex = -1;
    rows[0].focus({ preventScroll: true });
  });
  row.className = "fold";
  return row;
};

// Rows are added as the list is scrolled, so that a long window stays quick.
let pending = { items: [], cited: new Set() };
const addRows = () => list.append(...pending.items.splice(0, pageSize).map((item) => (Array.isArray(item) ? foldRow : entryRow)(item, pending.cited)));
list.addEventListener("scroll", () => { if (list.scrollHeight - list.scrollTop < 3 * list.clientHeight) addRows(); }, { passive: true });
list.addEventListener("pointerleave", () => moveCursor(-1));

const showEntries = (entries, notes) => {
  const hidden = state.get("hide")?.split(",") ?? [];
  for (const box of kindBoxes) {
    box.checked = !hidden.includes(box.value);
    box.parentElement.querySelector("small").textContent = number(entries.filter((e) => e.kind === box.value).length);
  }
  const witnesses = (selectedPanel() ?? byId("witness"))?.querySelectorAll("[data-op]") ?? [];
  const cited = new Set([...witnesses].map((e) => byIndex.get(Number(e.dataset.op))).filter(Boolean));
  const shown = entries.filter((e) => !hidden.includes(e.kind));
  pending = { items: state.get("fold") === "no" || state.has("text") ? shown : foldRoutine(shown, cited), cited };
  list.replaceChildren(...(shown.length ? [] : [note("No entry matches.")]));
  list.scrollTop = 0;
  addRows();
  byId("omitted").replaceChildren(...notes);
};

const omissions = (windows) => {
  const counts = Object.keys(kindNames).map((kind) => [windows.reduce((n, w) => n + (w.omitted?.[kind] ?? 0), 0), kindNames[kind]]);
  return counts.filter(([n]) => n > 0).map(([n, name]) => plural(n, name)).join(", ");
};
// The first note of a window with omissions describes them, and the others describe missing logs.
const logNotes = (windows) => [...new Set(windows.flatMap((w) => w.notes?.slice(w.omitted ? 1 : 0) ?? []))].map((text) => note(text));

let request = new AbortController();
const listWindow = async (query) => {
  request.abort();
  const { signal } = (request = new AbortController());
  if (query.from > query.to) {
    list.ariaBusy = false;
    return showEntries([], [note("The period ends before it begins.")]);
  }
  const overlapping = saved.filter((w) => w.from_ms <= query.to && w.to_ms >= query.from);
  const partial = overlapping.filter((w) => w.omitted), notes = logNotes(overlapping);
  const showCommand = make("code", "", `${run.program} show RUN --from ${query.from / 1000}s --to ${query.to / 1000}s`);
  if (partial.length) {
    notes.unshift(note(`This file leaves out ${omissions(partial)} between ${seconds(partial[0].from_ms * 1000)} and ${seconds(partial.at(-1).to_ms * 1000)}. To see them: `,
      showCommand, ", or open the report with ", make("code", "", `${run.program} serve`), "."));
  }
  const entries = overlapping.flatMap((w) => w.entries ?? []).filter((e) => matches(e, query));
  const asksServer = served && partial.length > 0;
  showEntries(entries, asksServer ? [note("Reading the whole run ...")] : notes);
  list.ariaBusy = asksServer;
  if (!asksServer) return;
  try {
    const response = await fetch(`window?${new URLSearchParams(query)}`, { signal }), body = await response.text();
    if (!response.ok) throw new Error(body);
    const w = JSON.parse(body);
    showEntries(w.entries ?? [], [...(w.omitted ? [note(`${w.notes[0]} To see them, select a shorter period or add a filter.`)] : []), ...logNotes([w])]);
  } catch (err) {
    if (signal.aborted) return;
    byId("omitted").replaceChildren(note(`The server could not list this period: ${err.message}`), ...notes);
  }
  list.ariaBusy = false;
};

const setChoice = (select, value) => {
  if (![...select.options].some((o) => o.value === value)) select.add(new Option(`${select.name} ${value}`, value));
  select.value = value;
};
function update() {
  const panel = selectedPanel(), incident = panel?.id.slice("incident".length) ?? state.get("incident");
  // A served report gets the details of any incident from the server.
  const lacksDetails = /^\d+$/.test(incident) && (!panel || panel.querySelector(".brief"));
  if (served && lacksDetails && location.search !== `?incident=${incident}`) return location.replace(`?incident=${incident}${location.hash}`);
  for (const p of panels) p.classList.toggle("selected", p === panel);
  for (const a of document.querySelectorAll("#incidents a, #axis a.mark")) {
    a.ariaCurrent = a.hash === `#incident=${incident}`;
  }
  const item = document.querySelector("#incidents [aria-current=true]"), nav = byId("incidents");
  if (item) {
    if (item.parentElement.matches("details")) item.parentElement.open = true;
    const top = item.getBoundingClientRect().top - nav.getBoundingClientRect().top;
    if (top < 0 || top + item.offsetHeight > nav.clientHeight) nav.scrollTop += top - nav.clientHeight / 2;
  }
  const [from, to] = selectedPeriod(), fields = form.elements;
  const query = { from, to, node: state.get("node") ?? "", partition: state.get("partition") ?? "", text: state.get("text") ?? "" };
  markPeriod(from * 1000, Math.max(from, to) * 1000);
  for (const [key, ms] of [["from", from], ["to", to]]) {
    const typed = parseFloat(state.get(key));
    fields[key].value = Number.isFinite(typed) ? typed : ms / 1000;
  }
  if (fields.text.value !== query.text) fields.text.value = query.text;
  fields.fold.checked = state.get("fold") !== "no";
  setChoice(fields.node, query.node);
  setChoice(fields.partition, query.partition);
  if (saved) listWindow(query);
}

form.addEventListener("submit", (e) => e.preventDefault());
form.elements.text.addEventListener("input", (e) => change({ text: e.target.value }));
form.addEventListener("change", ({ target }) => {
  if (target.name === "kind") change({ hide: kindBoxes.filter((b) => !b.checked).map((b) => b.value).join(",") });
  else if (target.name === "fold") change({ fold: target.checked ? "" : "no" });
  else if (target.name !== "text") change({ [target.name]: target.value });
});
addEventListener("click", (e) => {
  const a = e.target.closest("a[href*='=']");
  if (a?.matches(".to-window")) byId("charts").scrollIntoView();
  else if (a && !a.closest(".viewer")) document.querySelector(".viewer").scrollIntoView();
});

const showPeriod = () => {
  const [from, to] = selectedPeriod(), margin = Math.max((to - from) / 8, 1);
  if (from <= to) show((from - margin) * 1000, (to - from + 2 * margin) * 1000);
};
const stepIncident = (by) => {
  const next = panels[panels.indexOf(selectedPanel()) + by];
  if (next) location.hash = `incident=${next.id.slice("incident".length)}`;
};
keys.set("s", () => selectPeriod(view.from, view.from + view.width)).set("z", () => {
  showPeriod();
  record();
});
const pageKeys = new Map([["[", () => stepIncident(-1)], ["]", () => stepIncident(1)], ["f", () => form.elements.text.focus()]]);
addEventListener("keydown", (e) => {
  if (!pageKeys.has(e.key) || e.metaKey || e.ctrlKey !== e.altKey || isTyping(e)) return; // AltGr types the brackets on some keyboards
  e.preventDefault();
  pageKeys.get(e.key)();
});
