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

var update = flag.Bool("update", false, "regenerate the tables of docs/exemptions.md")

const guaranteesPath = "../../../../docs/exemptions.md"

// The tables in docs/exemptions.md must equal those generated from the rules.
func TestGuaranteesDocMatchesRules(t *testing.T) {
	file, err := os.ReadFile(guaranteesPath)
	require.NoError(t, err)
	text := string(file)
	for name, want := range map[string]string{
		"faults": masterSlaveTable(), "elected faults": dledgerTable(), "in-sync faults": isrTable(),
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
		require.Equal(t, want, got, "docs/exemptions.md differs from the rules: go test ./harness/target/reference/promise -update regenerates it")
	}
	if *update {
		require.NoError(t, os.WriteFile(guaranteesPath, []byte(text), 0o644))
	}
}

// scenario is one row of a fault table.
type scenario struct {
	name  string
	facts contract.Facts
}

func masterSlaveScenarios() []scenario {
	wiped := newDamage("wipe", "n1", true, 10, 20)
	return []scenario{
		{"kill, restart, pause, partition, slow, loss, slowdisk", harmlessFaults("kill", "restart", "pause", "partition", "slow", "loss")},
		{"power:leader", factsWith(newDamage("power", "n1", true, 10, 12))},
		{"power:follower", factsWith(newDamage("power", "n2", false, 10, 12))},
		{"power:all", factsWith(newDamage("power", "n1", true, 10, 12), newDamage("power", "n2", false, 10, 12), newDamage("power", "n3", false, 10, 12))},
		{"corrupt:leader", factsWith(newDamage("corrupt", "n1", true, 10, 0))},
		{"corrupt:follower", factsWith(newDamage("corrupt", "n2", false, 10, 0))},
		{"wipe:leader, safe promotion", withPromotions(factsWith(wiped), safePromotion)},
		{"wipe:leader, forced promotion", withPromotions(factsWith(wiped), forcedPromotion)},
		{"wipe:leader during power:follower, safe promotion", withPromotions(factsWith(wiped, newDamage("power", "n2", false, 11, 13)), safePromotion)},
		{"wipe:majority, forced promotion", withPromotions(factsWith(wiped, newDamage("wipe", "n2", false, 10, 20)), forcedPromotion)},
		{"wipe:all", factsWith(wiped, newDamage("wipe", "n2", false, 10, 20), newDamage("wipe", "n3", false, 10, 20))},
		{"promote:follower, forced", withPromotions(factsWith(), forcedPromotion)},
		{"fsync, full", factsWith(newDamage("fsync", "n1", true, 10, 0), newDamage("full", "n1", true, 20, 0))},
	}
}

// masterSlaveTable renders the anomalies that three-node master-slave configurations allow under
// each fault.
func masterSlaveTable() string {
	var b strings.Builder
	b.WriteString("| Fault | async, flush=async | async, flush=sync | sync, copies=2, flush=async | sync, copies=2, flush=leader | sync, copies=2, flush=sync | sync, copies=2, flush=sync, on-timeout=degrade |\n|---|---|---|---|---|---|---|\n")
	degrading := syncConfig(2, "sync")
	degrading.OnTimeout = promise.Degrade
	configs := []promise.Config{asyncConfig("async"), asyncConfig("sync"), syncConfig(2, "async"), syncConfig(2, "leader"), syncConfig(2, "sync"), degrading}
	for _, s := range masterSlaveScenarios() {
		fmt.Fprintf(&b, "| %s |", s.name)
		for _, c := range configs {
			k := contractAfter(c, s.facts)
			if strings.HasSuffix(s.name, "safe promotion") && c.Replication == promise.Async {
				b.WriteString(" no safe promotion exists |") // with one required replica, a safe promotion needs the wiped node's response
				continue
			}
			fmt.Fprintf(&b, " %s |", formatAllowed(k))
		}
		b.WriteString("\n")
	}
	return b.String()
}

// formatAllowed renders the anomaly classes that a contract allows as a table cell.
func formatAllowed(k contract.Contract) string {
	var names []string
	for _, class := range allowedClasses(k) {
		names = append(names, "`"+string(class)+"`")
	}
	if len(names) == 0 {
		return "**nothing**"
	}
	return strings.Join(names, ", ")
}

// dledgerTable renders the anomalies that three-node dledger configurations allow under each fault.
func dledgerTable() string {
	var b strings.Builder
	b.WriteString("| Fault | flush=sync | flush=async | read=local |\n|---|---|---|---|\n")
	dledgerConfig := func(change func(*promise.Config)) promise.Config {
		c := promise.Default(promise.DLedger, 3)
		change(&c)
		return c
	}
	configs := []promise.Config{
		dledgerConfig(func(*promise.Config) {}), dledgerConfig(func(c *promise.Config) { c.Flush = promise.Async }), dledgerConfig(func(c *promise.Config) { c.Read = promise.Local }),
	}
	wiped := newDamage("wipe", "n1", true, 10, 20)
	b.WriteString(faultRows(configs, []scenario{
		{"kill, restart, pause, partition, slow, loss, slowdisk, transfer, remove", harmlessFaults("kill", "restart", "pause", "partition", "slow", "loss")},
		{"power", factsWith(newDamage("power", "n1", true, 10, 12))},
		{"corrupt: one node", factsWith(newDamage("corrupt", "n1", true, 10, 0))},
		{"wipe, add: one node", factsWith(wiped)},
		{"wipe:majority", factsWith(wiped, newDamage("wipe", "n2", false, 10, 20))},
		{"fsync, full: one node", factsWith(newDamage("fsync", "n1", true, 10, 0))},
		{"fsync, full: two nodes", factsWith(newDamage("fsync", "n1", true, 10, 0), newDamage("full", "n2", false, 10, 0))},
	}))
	return b.String()
}

// isrTable renders the anomalies that three-node isr configurations allow under each fault. It
// omits stale reads, which the text above the table covers.
func isrTable() string {
	var b strings.Builder
	b.WriteString("| Fault | Defaults | Vendor, min.insync.replicas=2 | Vendor | Vendor, acks=1 | Vendor, unclean elections |\n|---|---|---|---|---|---|\n")
	isrConfig := func(change func(*promise.Config)) promise.Config {
		c := promise.Default(promise.ISR, 3)
		change(&c)
		return c
	}
	configs := []promise.Config{
		isrConfig(func(c *promise.Config) { c.MinISR, c.Flush = 2, promise.Sync }), isrConfig(func(c *promise.Config) { c.MinISR = 2 }),
		isrConfig(func(*promise.Config) {}), isrConfig(func(c *promise.Config) { c.Acks = "1" }), isrConfig(func(c *promise.Config) { c.Unclean = true }),
	}
	wiped := newDamage("wipe", "n1", true, 10, 20)
	shrunkISR := factsWith(wiped)
	shrunkISR.Strikes = []contract.Strike{{From: 5 * sec, Until: 12 * sec, Nodes: []string{"n2", "n3"}}, {From: 10 * sec, Until: 20 * sec, Nodes: []string{"n1"}}}
	b.WriteString(faultRows(configs, []scenario{
		{"kill, restart, pause, partition, slow, loss, slowdisk", harmlessFaults("kill", "restart", "pause", "partition", "slow", "loss")},
		{"power: one node", factsWith(newDamage("power", "n1", true, 10, 12))},
		{"power:all", factsWith(newDamage("power", "n1", true, 10, 12), newDamage("power", "n2", false, 10, 12), newDamage("power", "n3", false, 10, 12))},
		{"corrupt: one node", factsWith(newDamage("corrupt", "n1", true, 10, 0))},
		{"wipe: one node", factsWith(wiped)},
		{"wipe:leader, after slow:follower has shrunk the ISR", shrunkISR},
		{"wipe:majority", factsWith(wiped, newDamage("wipe", "n2", false, 10, 20))},
		{"fsync, full", factsWith(newDamage("fsync", "n1", true, 10, 0))},
	}))
	const stale = "`stale-read`, `nonlinearizable`, `wrong-list-offset`"
	return strings.NewReplacer(", "+stale, "", stale+", ", "", stale, "**nothing**").Replace(b.String())
}

// faultRows renders one row per scenario, with the allowed anomalies for each configuration.
func faultRows(configs []promise.Config, scenarios []scenario) string {
	var b strings.Builder
	for _, s := range scenarios {
		fmt.Fprintf(&b, "| %s |", s.name)
		if s.facts.Strikes == nil {
			s.facts.Strikes = []contract.Strike{{From: 10 * sec, Until: 12 * sec}}
		}
		for _, c := range configs {
			fmt.Fprintf(&b, " %s |", formatAllowed(contractAfter(c, s.facts)))
		}
		b.WriteString("\n")
	}
	return b.String()
}
