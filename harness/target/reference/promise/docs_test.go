package promise_test

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness/target/reference/promise"
)

var update = flag.Bool("update", false, "regenerate the tables of docs/guarantees.md")

const guarantees = "../../../../docs/guarantees.md"

// TestGuaranteesAreTheRules holds docs/guarantees.md against the rules: its tables are made from
// them.
func TestGuaranteesAreTheRules(t *testing.T) {
	file, err := os.ReadFile(guarantees)
	require.NoError(t, err)
	text := string(file)
	for name, want := range map[string]string{
		"faults": faultsTable(), "elected faults": electedTable(), "in-sync faults": inSyncTable(),
	} {
		begin, end := fmt.Sprintf("<!-- %s: begin -->\n", name), fmt.Sprintf("<!-- %s: end -->", name)
		head, rest, ok := strings.Cut(text, begin)
		require.True(t, ok, "no table %q", name)
		got, foot, ok := strings.Cut(rest, end)
		require.True(t, ok, "table %q does not end", name)
		if *update {
			text = head + begin + want + end + foot
			continue
		}
		require.Equal(t, want, got, "docs/guarantees.md differs from the rules: go test ./harness/target/reference/promise -update regenerates it")
	}
	if *update {
		require.NoError(t, os.WriteFile(guarantees, []byte(text), 0o644))
	}
}

// scenario is a column of the table of faults.
type scenario struct {
	name  string
	facts contract.Facts
}

func scenarios() []scenario {
	wiped := hit("wipe", "n1", true, 10, 20)
	return []scenario{
		{"kill, restart, pause, partition, slow, loss, slowdisk", without("kill", "restart", "pause", "partition", "slow", "loss")},
		{"power:leader", facts(hit("power", "n1", true, 10, 12))},
		{"power:follower", facts(hit("power", "n2", false, 10, 12))},
		{"power:all", facts(hit("power", "n1", true, 10, 12), hit("power", "n2", false, 10, 12), hit("power", "n3", false, 10, 12))},
		{"corrupt:leader", facts(hit("corrupt", "n1", true, 10, 0))},
		{"corrupt:follower", facts(hit("corrupt", "n2", false, 10, 0))},
		{"wipe:leader, safe promotion", promoted(facts(wiped), safe)},
		{"wipe:leader, forced promotion", promoted(facts(wiped), forced)},
		{"wipe:leader during power:follower, safe promotion", promoted(facts(wiped, hit("power", "n2", false, 11, 13)), safe)},
		{"wipe:majority, forced promotion", promoted(facts(wiped, hit("wipe", "n2", false, 10, 20)), forced)},
		{"wipe:all", facts(wiped, hit("wipe", "n2", false, 10, 20), hit("wipe", "n3", false, 10, 20))},
		{"promote:follower, forced", promoted(facts(), forced)},
		{"fsync, full", facts(hit("fsync", "n1", true, 10, 0), hit("full", "n1", true, 20, 0))},
	}
}

// faultsTable says what each configuration of three nodes permits under each fault.
func faultsTable() string {
	var b strings.Builder
	b.WriteString("| Fault | async, flush=async | async, flush=sync | sync, copies=2, flush=async | sync, copies=2, flush=leader | sync, copies=2, flush=sync | sync, copies=2, flush=sync, on-timeout=degrade |\n|---|---|---|---|---|---|---|\n")
	degrades := sync(2, "sync")
	degrades.OnTimeout = promise.Degrade
	configs := []promise.Config{async("async"), async("sync"), sync(2, "async"), sync(2, "leader"), sync(2, "sync"), degrades}
	for _, s := range scenarios() {
		fmt.Fprintf(&b, "| %s |", s.name)
		for _, c := range configs {
			k := after(c, s.facts)
			if strings.HasSuffix(s.name, "safe promotion") && c.Replication == promise.Async {
				b.WriteString(" no safe promotion exists |") // with one copy, a safe promote needs the wiped node's answer
				continue
			}
			fmt.Fprintf(&b, " %s |", permitted(k))
		}
		b.WriteString("\n")
	}
	return b.String()
}

// permitted lists what a contract permits.
func permitted(k contract.Contract) string {
	var names []string
	for _, class := range classes(k) {
		names = append(names, "`"+string(class)+"`")
	}
	if len(names) == 0 {
		return "**nothing**"
	}
	return strings.Join(names, ", ")
}

// electedTable says what configurations of three nodes of the mode dledger permit under each fault.
func electedTable() string {
	var b strings.Builder
	b.WriteString("| Fault | flush=sync | flush=async | read=local |\n|---|---|---|---|\n")
	elected := func(change func(*promise.Config)) promise.Config {
		c := promise.Default(promise.DLedger, 3)
		change(&c)
		return c
	}
	configs := []promise.Config{
		elected(func(*promise.Config) {}), elected(func(c *promise.Config) { c.Flush = promise.Async }), elected(func(c *promise.Config) { c.Read = promise.Local }),
	}
	wiped := hit("wipe", "n1", true, 10, 20)
	b.WriteString(faultRows(configs, []scenario{
		{"kill, restart, pause, partition, slow, loss, slowdisk, transfer, remove", without("kill", "restart", "pause", "partition", "slow", "loss")},
		{"power", facts(hit("power", "n1", true, 10, 12))},
		{"corrupt: one node", facts(hit("corrupt", "n1", true, 10, 0))},
		{"wipe, add: one node", facts(wiped)},
		{"wipe:majority", facts(wiped, hit("wipe", "n2", false, 10, 20))},
		{"fsync, full: one node", facts(hit("fsync", "n1", true, 10, 0))},
		{"fsync, full: two nodes", facts(hit("fsync", "n1", true, 10, 0), hit("full", "n2", false, 10, 0))},
	}))
	return b.String()
}

// inSyncTable says what configurations of three nodes of the mode isr permit under each fault, but
// for stale reads, which the text before it tells.
func inSyncTable() string {
	var b strings.Builder
	b.WriteString("| Fault | min.insync.replicas=2, flush.messages=1 | min.insync.replicas=2 | Defaults | acks=1 | Unclean elections |\n|---|---|---|---|---|---|\n")
	inSync := func(change func(*promise.Config)) promise.Config {
		c := promise.Default(promise.ISR, 3)
		change(&c)
		return c
	}
	configs := []promise.Config{
		inSync(func(c *promise.Config) { c.MinISR, c.Flush = 2, promise.Sync }), inSync(func(c *promise.Config) { c.MinISR = 2 }),
		inSync(func(*promise.Config) {}), inSync(func(c *promise.Config) { c.Acks = "1" }), inSync(func(c *promise.Config) { c.Unclean = true }),
	}
	wiped := hit("wipe", "n1", true, 10, 20)
	behind := facts(wiped)
	behind.Strikes = []contract.Strike{{From: 5 * sec, Until: 12 * sec, Nodes: []string{"n2", "n3"}}, {From: 10 * sec, Until: 20 * sec, Nodes: []string{"n1"}}}
	b.WriteString(faultRows(configs, []scenario{
		{"kill, restart, pause, partition, slow, loss, slowdisk", without("kill", "restart", "pause", "partition", "slow", "loss")},
		{"power: one node", facts(hit("power", "n1", true, 10, 12))},
		{"power:all", facts(hit("power", "n1", true, 10, 12), hit("power", "n2", false, 10, 12), hit("power", "n3", false, 10, 12))},
		{"corrupt: one node", facts(hit("corrupt", "n1", true, 10, 0))},
		{"wipe: one node", facts(wiped)},
		{"wipe:leader, after slow:follower has shrunk the ISR", behind},
		{"wipe:majority", facts(wiped, hit("wipe", "n2", false, 10, 20))},
		{"fsync, full", facts(hit("fsync", "n1", true, 10, 0))},
	}))
	const stale = "`stale-read`, `nonlinearizable`, `wrong-list-offset`"
	return strings.NewReplacer(", "+stale, "", stale+", ", "", stale, "**nothing**").Replace(b.String())
}

// faultRows is a table's rows: a fault each, and what each configuration permits under it.
func faultRows(configs []promise.Config, scenarios []scenario) string {
	var b strings.Builder
	for _, s := range scenarios {
		fmt.Fprintf(&b, "| %s |", s.name)
		if s.facts.Strikes == nil {
			s.facts.Strikes = []contract.Strike{{From: 10 * sec, Until: 12 * sec}}
		}
		for _, c := range configs {
			fmt.Fprintf(&b, " %s |", permitted(after(c, s.facts)))
		}
		b.WriteString("\n")
	}
	return b.String()
}
