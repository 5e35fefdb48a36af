// Searches for a message in the embedded data and, under `assay serve`, in the whole history. Must load after chart.js.
const found = byId("found"), field = byId("search").querySelector("input");
const anomalyLink = (id) => Object.assign(make("a", "", `anomaly #${id.slice("anomaly".length)}`), { href: `#${id}` });

// linksOf returns links to the messages that an operation sent, and to the anomaly that it witnesses.
function linksOf(op) {
  const values = Object.keys(carried.messages).filter((v) => carried.messages[v][3] === op.first).slice(0, 3);
  const links = values.map((v) => link(`find ${v}`, () => { search(field.value = v); field.focus(); }));
  const finding = document.querySelector(`.finding [data-op="${op.last}"]`)?.closest(".finding");
  return finding ? [...links, anomalyLink(finding.id)] : links;
}

const opTable = (ops) => make("div", "scroll", make("table", "ops", ...ops.map((op) => make("tr", op.kind,
  make("td", "r", seconds(op.done)), make("td", "r", link(`op ${op.last}`, () => bring(byIndex.get(op.first) ?? op))), make("td", "", op.text)))));
const command = (value) => make("code", "", `${run.program} show RUN --message ${value}`);

// isRestored means that the search comes from the URL, which also has the zoom and the selected operation.
let isRestored = false;
const tell = (value, fate, ops, ...notes) => {
  const anomaly = carried.messages[value]?.[2];
  found.replaceChildren(
    make("p", "", make("b", "", `Message ${value}`), fate ? `: ${fate} ` : " ", anomaly ? anomalyLink(`anomaly${anomaly}`) : ""), opTable(ops), ...notes);
  const selected = ops.find((op) => String(op.last) === state.get("op"));
  if (!isRestored) bring(byIndex.get(ops[0].first) ?? ops[0]);
  else if (selected) pick(byIndex.get(selected.first) ?? selected);
};

const findInFile = (value) => {
  if (!carried.messages[value]) {
    if (carried.every) return found.replaceChildren(make("p", "", `No operation of this run sent or read message ${value}.`));
    return found.replaceChildren(
      make("p", "", `Message ${value} is not in this file, which has only ${number(Object.keys(carried.messages).length)} messages of the run.`),
      note("To search the whole history: ", command(value), ", or open this report with ", make("code", "", `${run.program} serve`), "."));
  }
  const [fate, count, , ...indexes] = carried.messages[value];
  const part = count > indexes.length ? `These are the first two and the last of ${number(count)} operations that include it. ` : "";
  tell(value, fate && `${fate}.`, indexes.map((i) => byIndex.get(i)), note(`${part}For the full trace, with its writes and syncs and the reads that missed it: `, command(value)));
};

let searches = 0;
async function find(text) {
  const mine = ++searches;
  text = text.trim();
  await loaded;
  if (!text) return found.replaceChildren();
  if (!/^-?\d{1,19}$/.test(text)) return found.replaceChildren(make("p", "", `"${text}" is not a message value (want an integer).`));
  const value = BigInt(text).toString();
  findInFile(value);
  if (!served || (carried.every && !carried.messages[value])) return;
  const waiting = found.appendChild(note("Searching the whole history ..."));
  try {
    const response = await fetch(`messages/${value}`), body = await response.text();
    if (mine !== searches) return;
    if (response.status === 204) return found.replaceChildren(make("p", "", `No operation of this run sent or read message ${value}.`));
    if (!response.ok) throw new Error(body);
    const life = JSON.parse(body);
    const disks = (life.disks ?? []).map((fact) => make("p", "", fact));
    tell(value, life.fate, life.ops.map(opOf), ...(life.more ? [note(`${number(life.more)} more lines: `, command(value))] : []), ...disks);
  } catch (err) {
    waiting.textContent = `The server could not search the history: ${err.message}`;
  }
}
function search(text) {
  isRestored = false;
  record({ message: text.trim() });
  find(text);
}
const restoreSearch = (text) => {
  isRestored = true;
  return find(field.value = text);
};
byId("search").addEventListener("submit", (e) => {
  e.preventDefault();
  search(field.value);
});
addEventListener("keydown", (e) => {
  if (e.key !== "/" || isTyping(e) || e.ctrlKey || e.metaKey) return;
  e.preventDefault();
  byId("charts").scrollIntoView();
  field.focus();
  field.select();
});
