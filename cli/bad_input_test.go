package cli

import (
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/internal/testing/trials"
)

// badInputs are invalid command lines, each with a substring of the expected error.
var badInputs = []struct{ args, want string }{
	{"frob", `unknown command "frob"`},
	{"run --frob", "unknown flag: --frob"},
	{"run --nodes x", `--nodes "x" (want a whole number`},
	{"run extra", "takes flags only"},
	{"run --env moon", "unknown environment \"moon\" (want sim, docker, local, linux or external)"},
	{"run --env linux --set disk=zfs", "want ext4 or posix"},
	{"run --env linux --set disk.writeback=30", "want a duration of at least 1s"},
	{"run --mode raft", "unknown mode \"raft\" of target reference (want master-slave"},
	{"run --nodes 0", "want 1 to 64"},
	{"run --set flush", "want key=value"},
	{"run --set flush=maybe", "want async, sync or leader"},
	{"run --set transaction.protocol=v1", "it applies only to --workload txn"},
	{"run --workload txn --nemesis hold:EndTxn", "write hold/EndTxn"},
	{"run --set frob=1", `has no option "frob"`},
	{"run --set flush=sync --set flush=async", "given twice"},
	{"run --set replication=async --set copies=2", "needs replication=sync"},
	{"run --nodes 1 --set replication=sync", "copies=2"},
	{"run --nodes 3 --set groups=2", "divides 3 nodes evenly"},
	{"run --set read-from=follower", "follower-read=true"},
	{"run --workload queue", "unknown workload \"queue\" (want log"},
	{"run --nemesis frob", `unknown fault "frob"`},
	{"run --nemesis kill:boss", `unknown role "boss"`},
	{"run --nemesis kill/ring", "no variants"},
	{"run --nemesis none,kill", "mixes faults with none, standard or an empty name"},
	{"run --nemesis kill,,pause", "mixes faults with none, standard or an empty name"},
	{"run --nemesis kill --time 2s", "too short"},
	{"run --nemesis slow --interval 1s", "too short"},
	{"run --nodes 2 --nemesis kill:minority", "minority"},
	{"run --env local --nemesis power:leader", "environment and mode cannot"},
	{"run --env local --nemesis fsync,kill", "environment and mode cannot"},
	{"run --time 0s", "--time"},
	{"run --rate 0", "--rate"},
	{"run --clients 0", "--clients"},
	{"run --interval -1s", "--interval"},
	{"run --check-timeout 0s", "--check-timeout"},
	{"run --keep never", "on-failure or always"},
	{"run --store=", "--store"},
	{"run --seeds 0", "--seeds"},
	{"run --jobs 0 --seeds 2", "--jobs"},
	{"run --seed -1", `--seed "-1" (want a whole number from 0`},
	{"run --time 60", `--time "60" (want a duration with its unit`},
	{"run --json=maybe", "want true or false"},
	{"run --nemesis=", "--nemesis is empty"},
	{"run --plan=", "--plan is empty"},
	{"run --plan nowhere.json", "no such file"},
	{"run --plan noplan.json", "plan"},
	{"run --plan plan.json", "cannot be run"},
	{"run --plan plan.json --time 20s", "is healed at 1m30.000000001s (want at least --time 1m31s)"},
	{"run --plan plan.json --nemesis kill --time 200s", "omit --nemesis"},
	{"compare", "compare needs at least two configurations"},
	{"compare --mode master-slave", "compare needs at least two configurations"},
	{"compare --mode master-slave,raft", `unknown mode "raft"`},
	{"compare --mode master-slave,", "empty name"},
	{"compare --mode master-slave,master-slave", "the same configuration"},
	{"compare --mode master-slave,dledger,dledger", "mode dledger is listed twice"},
	{"compare --mode master-slave,dledger --set replication=sync", "set it only for master-slave, with --set-a replication=sync"},
	{"compare --mode master-slave,dledger --set-b copies=2", `mode dledger has no option "copies"`},
	{"compare --mode master-slave,dledger --set-c flush=sync", "there are only 2 modes"},
	{"compare --mode master-slave,dledger --nemesis swarm", "chooses a different configuration"},
	{"compare --mode master-slave,dledger --nemesis kill,promote", "dledger: --env sim: fault promote: "},
	{"compare --mode master-slave,dledger --nemesis remove", "all configurations get the same faults"},
	{"compare --mode master-slave,dledger --plan plan.json", "cannot be run"},
	{"compare --mode master-slave,dledger --seeds 0", "--seeds"},
	{"compare --set-a flush=sync", "--set-a without --set-b"},
	{"compare --set-b flush=sync", "--set-b without --set-a"},
	{"compare --set-a flush=sync --set-b flush=sync", "a and b are the same configuration"},
	{"compare --set-a flush=async --set-b flush=sync --set flush=sync", "omit --set flush"},
	{"compare --set-a flush=sync --set-b flush=maybe", `b: bad option flush="maybe"`},
	{"compare --set-a batch=1 --set-b batch=9", "is a workload option"},
	{"compare --set-a flush --set-b flush=sync", "want key=value"},
	{"fixed", "both --bad REF and --good REF"},
	{"fixed --bad nowhere --good bad.yaml", `--bad "nowhere" is neither an executable file nor a git revision`},
	{"fixed --bad bad.yaml --good bad.yaml", `--bad "bad.yaml" cannot be executed`},
	{"fixed --bad a --good b --confidence 99", "--confidence 99 (want 0.5 to "},
	{"fixed --bad a --good b --class lost-writes", `--class: unknown class "lost-writes" (want lost-write, `},
	{"fixed --bad a --good b --max-runs 3", "requires at least 14"},
	{"fixed --bad a --good b --nemesis kill", "unknown flag: --nemesis"},
	{"fixed --bad a --good b kill", "put the run flags after --"},
	{"fixed --bad a --good b -- --seeds=3", "--seeds after --"},
	{"check", "takes one run directory"},
	{"check nowhere", "does not exist"},
	{"check bad.jsonl", "line 1"},
	{"check bad.jsonl --check-timeout 0s", "--check-timeout 0s"},
	{"check bad.jsonl --check-timeout -1s", "--check-timeout -1s"},
	{"check .", "not a run directory"},
	{"check bad.jsonl --assume frob", "--assume \"frob\" (want key=value"},
	{"check bad.jsonl --assume frob=1 --assume frob=2", "--assume frob is given twice"},
	{"check jepsen.edn", "jepsen.edn: line 1: an op without a function"},
	{"show jepsen.edn --message 1", "it looks like a Jepsen history in EDN"},
	{"show nowhere --message 1", "does not exist"},
	{"show nowhere", "does not exist"},
	{"run --time 2s --set size=400000 --set batch=3", "size=400000 with batch=3: even the smallest send has 1200192 bytes"},
	{"run --time 2s --set min.insync.replicas=2", `mode master-slave has no option "min.insync.replicas": it applies only to isr mode`},
	{"run --time 2s --plan figure8", "assay list plans"},
	{"matrix --target=", "--target is empty"},
	{"matrix --target nats", "the table has no target"},
	{"matrix runs", "assay matrix takes directories with --merge only"},
	{"show bad.jsonl --message 1 --anomaly 1", "show takes only one of --incident N, --message VALUE, --anomaly N or --topology"},
	{"corpus", "assay corpus add RUN"},
	{"corpus add", "takes one run directory"},
	{"corpus add nowhere", "does not exist"},
	{"corpus add bad.jsonl", "line 1"},
	{"corpus add . --to=", "--to is empty"},
	{"node", "--config"},
	{"node --config nowhere.yaml", "no such file"},
	{"node --config bad.yaml", "nope"},
	{"admin", "assay admin promote"},
	{"admin promote", "--config FILE"},
	{"admin promote --config nowhere.yaml", "no such file"},
	{"admin promote --config bad.yaml --group -1", "want a group ID of at least 0"},
	{"list frob", "list needs one of"},
	{"list faults --env moon", "unknown environment \"moon\" (want sim, docker, local, linux or external)"},
	{"list options --mode paxos", "unknown mode \"paxos\" (want master-slave, dledger or isr)"},
	{"bench", "assay bench broker"},
	{"bench broker --flush maybe", "want sync"},
	{"bench broker --flush=", "is empty: omit the flag"},
	{"bench broker --in-flight 0", "1 to 4096"},
	{"bench broker --time 1ms", "at least 100ms"},
	{"bench broker --size 0", "--size"},
	{"bench failover --kills 0", "--kills 0"},
	{"bench broker --mode irs", "unknown mode \"irs\" (want dledger, isr or master-slave)"},
	{"bench broker --mode isr,isr", "--mode names isr twice"},
	{"bench broker --mode dledger --flush leader", "mode dledger has no flush=leader (want async or sync)"},
	{"bench failover --mode master-slave", "want dledger or isr"},
	{"bench broker --records 0", "--records 0"},
	{"rnu --nodes 2", `unknown command "rnu" for "assay"; did you mean run?`},
	{"corpus ad", "did you mean add?"},
	{"run --nemsis kill", "did you mean --nemesis?"},
	{"run -nodes 2", "did you mean --nodes?"},
	{"run --mode kafka", "use --mode isr for Kafka-style"},
	{"run --mode RocketMQ", "use --mode master-slave or dledger"},
	{"list options --mode raft", "use --mode dledger for Raft"},
	{"cluster --socket s --mode kafka", "use --mode isr for Kafka-style"},
	{"run --mode master", "did you mean master-slave?"},
	{"list modes --target refrance", "did you mean reference?"},
	{"run --env dokcer", "did you mean docker?"},
	{"run --workload keyd", "did you mean keyed?"},
	{"run --nemesis kill,partiton", "did you mean partition?"},
	{"run --nemesis kill:laeder", "did you mean leader?"},
	{"run --nemesis partition/alon", "did you mean alone?"},
	{"run --set replicaton=sync", "did you mean replication?"},
	{"run --set flush=synk", "did you mean sync?"},
	{"run --plan figure8.yaml", "did you mean figure-8?"},
	{"run --plan mine/figure-8.yaml", "no such file"},
	{"list fault", "did you mean faults?"},
	{"explain lost-writes", "did you mean lost-write?"},
	{"explain 10", `unknown id "10"`},
	{"run --keep 0d", "an age such as 7d"},
	{"clean --runs=", `--runs "" (want all`},
	{"clean --runs all --env local", "cannot be combined"},
	{"clean --store runs", "needs --runs"},
	{"version extra", "no arguments"},
	{"findings nats-6888", "takes the subcommand show or run"},
	{"cluster start", "takes flags or one of its commands"},
	{"cluster --socket s --mode kafak", "unknown mode"},
	{"cluster --socket s --topic orders:x", "NAME:PARTITIONS"},
	{"cluster --socket bad.yaml", "exists and is not a socket"},
	{"cluster kill", "NODE is missing"},
	{"cluster heal n1", "too many arguments"},
	{"cluster drop Produce 0", "want a positive integer"},
	{"cluster status --socket s", "no cluster is running at s"},
	{"findings run", "specify findings"},
	{"findings run kafka", "unknown finding"},
	{"findings run nats-6888 --side good", "want bad or fixed"},
	{"findings run nats-6888 --seeds 0", "want 1 to 500"},
	{"findings run bad.yaml", `unknown key "nope"`},
	{"bisect 1.0.0..1.0.1", "either --target NAME or --finding NAME"},
	{"bisect --target reference", "one version range"},
	{"bisect --target reference 1.0.0..1.0.1", "has no versions"},
	{"bisect --target nats@1.0.0 1.0.0..1.0.1", "omit the version"},
	{"bisect --target nats 1.0.0..1.0.1 -- --seed 1", "--seed after --"},
}

// chdirToBadInputFiles changes to a temporary directory with the files that badInputs refers to.
func chdirToBadInputFiles(t *testing.T) {
	t.Helper()
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{
		"bad.jsonl": "{}\n", "bad.yaml": "nope: 1\n", "noplan.json": "[]", "jepsen.edn": "{:index 0 :type :invoke}\n",
		"plan.json": `{"seed":1,"strikes":[{"id":1,"fault":"kill","at_ns":1,"for_ns":90000000000,"pick":1}]}`,
	} {
		require.NoError(t, os.WriteFile(name, []byte(text), 0o644))
	}
}

// Each invalid command line exits with code 1 and prints one actionable line on standard error. It
// starts no run and writes no files.
func TestBadInput(t *testing.T) {
	chdirToBadInputFiles(t)
	for _, c := range badInputs {
		t.Run(c.args, func(t *testing.T) {
			if strings.Contains(c.want, "nor a git revision") {
				trials.Integration(t, "needs git")
			}
			r := runCLI(t, strings.Split(c.args, " ")...)
			require.Equal(t, 1, r.code)
			require.Contains(t, r.stderr, c.want)
			require.Equal(t, 1, strings.Count(r.stderr, "\n"), "one line: %q", r.stderr)
			require.True(t, strings.HasPrefix(r.stderr, "assay: "), r.stderr)
			require.Empty(t, r.stdout)
			require.NoDirExists(t, "runs")
		})
	}
}

// With --json, every error prints exactly one object on standard output. The object identifies the
// run by its valid flags, whether they come before or after the invalid one.
func TestJSONErrors(t *testing.T) {
	chdirToBadInputFiles(t)
	for _, c := range badInputs {
		args := strings.Split(c.args, " ")
		if args[0] != "run" && args[0] != "check" || strings.Contains(c.args, "--json") {
			continue
		}
		t.Run(c.args, func(t *testing.T) {
			validFlags := []string{"--json"}
			if args[0] == "run" {
				validFlags = append(validFlags, "--set", "retries=7")
				for flag, value := range map[string]string{"--seed": "4711", "--env": "local"} {
					if !strings.Contains(c.args, flag+" ") {
						validFlags = append(validFlags, flag, value)
					}
				}
			}
			for _, line := range [][]string{slices.Concat(args, validFlags), slices.Concat(args[:1], validFlags, args[1:])} {
				r := runCLI(t, line...)
				require.Equal(t, 1, r.code)
				require.Equal(t, 1, strings.Count(r.stdout, "\n"), "one object: %q", r.stdout)
				require.NotContains(t, r.stdout, "null")
				var s judge.Summary
				require.NoError(t, json.Unmarshal([]byte(r.stdout), &s), r.stdout)
				require.Equal(t, "error", s.Verdict)
				require.Equal(t, 1, s.Exit)
				require.NotEmpty(t, s.Error)
				require.Empty(t, s.Unknown)
				if args[0] == "run" {
					require.Equal(t, "7", s.Set["retries"])
					require.True(t, s.Seed == 4711 || strings.Contains(c.args, "--seed "), s.Seed)
					require.True(t, s.Env == "local" || strings.Contains(c.args, "--env "), s.Env)
					require.True(t, s.Mode == "master-slave" || strings.Contains(c.args, "--mode "), s.Mode)
				}
			}
		})
	}
	require.Empty(t, runCLI(t, "run", "--json=false", "--nodes", "0").stdout)
	require.Contains(t, runCLI(t, "bench", "broker", "--size", "0", "--json").stdout, `{"rows":[],"error":"--size 0`)
	require.Contains(t, runCLI(t, "compare", "--json", "--mode", "a,b", "--seed", "5").stdout, `{"seed":5,`)
	require.Contains(t, runCLI(t, "fixed", "--json").stdout, `"verdict":"error","exit":1,"error":"both`)
	require.NotContains(t, runCLI(t, "check", "run", "--json").stdout, `"seed"`, "a file named run must not be taken for the run command")
	r := runCLI(t, "run", "--json", "--nodes", "0")
	var summary judge.Summary
	require.NoError(t, json.Unmarshal([]byte(r.stdout), &summary))
	require.NotZero(t, summary.Seed, "the randomly chosen seed must be reported")
	r = runCLI(t, "check", "nowhere", "--json")
	require.Equal(t, 1, r.code)
	var got map[string]any
	require.NoError(t, json.Unmarshal([]byte(r.stdout), &got), r.stdout)
	require.ElementsMatch(t, []string{"verdict", "exit", "error", "unknown", "incomplete", "anomalies", "ops", "check_ms", "linearizability"},
		keys(got))
}

func TestErrorsAndWarningsHaveNoControlCharacters(t *testing.T) {
	var stderr strings.Builder
	a := app{stderr: &stderr}
	a.printError("n1\x1b[2J\n\tfailed")
	var res experiment.Result
	res.Warnings = []string{"n2\u009b2J"}
	a.printWarnings(&res)
	require.Contains(t, stderr.String(), ": n1 [2J\n\tfailed\nnote: n2 2J\n")
}
