// Starts a cluster for one test. With assay on the PATH: npm install && npm test
import { spawn } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";

// replies returns a function that reads the next line of JSON, and throws if that is an error.
function replies(input) {
  const lines = createInterface({ input })[Symbol.asyncIterator]();
  return async () => {
    const reply = JSON.parse((await lines.next()).value);
    if (!reply.ok) throw new Error(reply.error);
    return reply;
  };
}

export async function startCluster(t) {
  const tmp = mkdtempSync(join(tmpdir(), "assay-"));
  const assay = spawn("assay", ["cluster", "--json", "--until-eof", "--socket", join(tmp, "control")]);
  const started = await replies(assay.stdout)();
  const control = connect(started.socket);
  const reply = replies(control);
  // See `assay cluster --help` for the requests.
  const request = (what, fields) => {
    control.write(JSON.stringify({ do: what, ...fields }) + "\n");
    return reply();
  };
  t.after(() => request("stop").finally(() => rmSync(tmp, { recursive: true })));
  return { brokers: started.brokers.split(","), do: request };
}
