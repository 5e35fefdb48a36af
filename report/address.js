// Keeps the whole view in the URL's fragment, and restores it from there. Must load after the other scripts.
//
// The state has the keys of the fragment. Its times are in seconds.
//   incident                            the selected incident
//   from, to                            the period of the list; by default, that of the incident
//   zoom                                FROM-TO or "all"; by default, the period if one is given
//   node, partition, text, hide, fold   the filters of the list
//   message, op                         the search, and the selected operation
//   at                                  the ID of an element to show, such as a fault
let state = new URLSearchParams();
const hasPeriod = () => state.has("from") || state.has("to");
const isZoomed = () => view.width < run.span;

// record writes the view and some values to the URL. A new selection is a step in the browser's history.
function record(values = {}, isSelection = false) {
  const set = (key, value) => (value === "" ? state.delete(key) : state.set(key, value));
  for (const [key, value] of Object.entries(values)) set(key, value);
  const range = [view.from, view.from + view.width].map((t) => Math.round(t) / 1e6).join("-");
  set("zoom", isZoomed() ? range : hasPeriod() ? "all" : "");
  set("op", picked?.last ?? "");
  state.delete("at");
  history[isSelection ? "pushState" : "replaceState"](null, "", `#${state}`);
  reveal(); // it removes the mark
}

let following = 0; // the timer of followView, while it is pending
const stopFollowing = () => {
  clearTimeout(following);
  following = 0;
};
function change(values, isSelection) {
  if ("from" in values || "to" in values) stopFollowing();
  record(values, isSelection);
  update();
}
const periodOf = (from, to) => ({ from: Math.floor(from / 1000) / 1000, to: Math.ceil(to / 1000) / 1000 });
function selectPeriod(from, to) {
  change(periodOf(from, to), true);
}
// listVisible lists the visible period. Showing all returns to the default period.
const listVisible = () => change(isZoomed() ? periodOf(view.from, view.from + view.width) : { from: "", to: "" });
// followView does so once the chart is at rest.
function followView() {
  stopFollowing();
  following = setTimeout(listVisible, 100);
}

const restoreZoom = () => {
  const range = /^(\d+(?:\.\d+)?)-(\d+(?:\.\d+)?)$/.exec(state.get("zoom"));
  show(0, run.span);
  if (range) show(range[1] * 1e6, (range[2] - range[1]) * 1e6);
  else if (hasPeriod() && !state.has("zoom")) showPeriod();
};
const readFragment = async (event) => {
  const fragment = new URL(event?.newURL ?? location).hash.slice(1); // record may have replaced it since a link was clicked
  if (fragment && !fragment.includes("=")) { // a link to an element keeps the view
    if (following) listVisible(); // later, it would remove the element from the URL
    state.set("at", fragment);
    history.replaceState(null, "", `#${state}`);
  } else {
    stopFollowing();
    state = new URLSearchParams(fragment);
    restoreZoom();
  }
  update();
  reveal();
  if (!state.has("at") && [...state.keys()].some((key) => key !== "incident")) byId("charts").scrollIntoView();
  await loaded;
  pick((state.has("op") && byIndex.get(Number(state.get("op")))) || null);
  restoreSearch(state.get("message") ?? "");
};
addEventListener("hashchange", readFragment);
byId("reset").addEventListener("click", () => {
  history.pushState(null, "", `#${new URLSearchParams([...state].filter(([key]) => key === "incident"))}`);
  readFragment();
});

Promise.all([decompress(run.windows), readFragment()]).then(([windows]) => {
  saved = windows;
  for (const [select, key] of [[form.elements.node, "nodes"], [form.elements.partition, "partitions"]]) {
    const values = new Set(saved.flatMap((w) => w.entries ?? []).flatMap((e) => e[key] ?? []).map(String));
    for (const value of [...values].sort((a, b) => a.localeCompare(b, "en", { numeric: true }))) setChoice(select, value);
  }
  update();
  axis.dataset.ready = "";
}, (err) => list.replaceChildren(note(`This browser cannot decompress the events: ${err.message}`)));
