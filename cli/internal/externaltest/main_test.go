// Package externaltest tests runs against existing clusters (harness/env/external) from end to
// end. Next to that package's own tests, these would make Go compile all its importers again.
//
// Tests with a fakeCluster use virtual time. Each sets its own state directory, so they run in series.
// Tests with reference brokers mostly wait in real time, so they run in parallel.
package externaltest

import (
	"flag"
	"log"
	"os"
	"testing"
	"time"

	"github.com/assay-project/assay/cli"
	"github.com/assay-project/assay/cli/internal/canary"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness/target/kafka"
)

// commandEnv makes this test binary act as the assay command.
const commandEnv = "ASSAY_TEST_COMMAND"

func TestMain(m *testing.M) {
	if os.Getenv(commandEnv) != "" {
		time.AfterFunc(10*time.Minute, func() { os.Exit(1) }) // a broker must not outlive a killed test for long
		c := experiment.Standard()
		c.Targets = append(c.Targets, kafka.Target())
		cli.Main(c)
	}
	// Parallel tests cannot call t.Setenv, so they share a state directory, as a user's runs do.
	stateDir, err := os.MkdirTemp("", "assay-state-")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(stateDir)
	os.Setenv("XDG_STATE_HOME", stateDir)
	flag.Set("test.parallel", "4") // only a default: m.Run parses the command line
	m.Run()
}

// hooksFor returns the hooks of the command for a spec that needs them, and otherwise those of a
// test.
func hooksFor(s experiment.Spec) experiment.Hooks {
	if s.Remote.Canary || s.Remote.Metrics != "" {
		return experiment.Hooks{Monitor: canary.NewMonitor}
	}
	return experiment.Hooks{}
}
