package assess_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/cli/internal/assess"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/nemesis"
	"github.com/assay-project/assay/systems"
)

// fileSeparator separates the contents of several files in one string.
const fileSeparator = "\f"

// risksOf returns the predicted data loss for the given configuration files.
func risksOf(t *testing.T, texts string) (*assess.Risks, error) {
	c := systems.Catalog()
	var files []string
	for text := range strings.SplitSeq(texts, fileSeparator) {
		files = append(files, filepath.Join(t.TempDir(), "file"))
		require.NoError(t, os.WriteFile(files[len(files)-1], []byte(text), 0o644))
	}
	return assess.Contract(c, c.Default(), files)
}

// want holds the target, the mode, and one letter per failure scenario (see lossLetters).
func TestRisksFromBrokerConfigFiles(t *testing.T) {
	const syncMaster = "brokerRole=SYNC_MASTER\ninSyncReplicas=2\n"
	const threeReplicas = "default.replication.factor=3\nmin.insync.replicas=2\n"
	for _, c := range []struct{ text, want, note string }{
		{"node.id=1\n", "kafka kraft -LL", "replication.factor=1"},
		{"node.id=1\noffsets.topic.replication.factor=3\n", "kafka kraft -LL", "replication.factor=1"},
		{threeReplicas + fileSeparator + "min.insync.replicas=1\nmin.insync.replicas=2\nnode.id=2", "kafka kraft -LLLL", "counts as 1"},
		{"brokerRole=SYNC_MASTER\nflushDiskType=SYNC_FLUSH\ntransientStorePoolEnable=true", "rocketmq master-slave -LL--", ""},
		{threeReplicas, "kafka kraft --L-L", "acks=all"},
		{"\ufeff# é\r\ndefault.replication.factor : 3 \r\nmin.insync.replicas \\\r\n 2\r\nlog.flush.interval.messages=1", "kafka kraft --L--", ""},
		{threeReplicas + "acks=1\n", "kafka kraft LLLLL", ""},
		{threeReplicas + "zookeeper.connect=z:2181\n", "kafka kraft -?L?L", "older than 4.0"},
		{"default.replication.factor=2\nmin.insync.replicas=3\n", "kafka kraft --L-L", "counts as 2"},
		{"brokerName=a\nflushDiskType = SYNC_FLUSH\n", "rocketmq master-slave -LL--", "--nodes"},
		{"brokerRole=SYNC_MASTER\nflushdisktype=SYNC_FLUSH\n", "rocketmq master-slave -LLLL", "ignores flushdisktype"},
		{"brokerRole=SYNC_MASTER\ninSyncReplicas=2\nflushDiskType=SYNC_FLUSH\n", "rocketmq master-slave -??--", ""},
		{"brokerRole=SYNC_MASTER\ninSyncReplicas=2\nenableAutoInSyncReplicas=true\n", "rocketmq master-slave -??LL", "no effect"},
		{syncMaster + "enableAutoInSyncReplicas=true\nenableSlaveActingMaster=true", "rocketmq master-slave -LLLL", "waits for only"},
		{syncMaster + "duplicationEnable=true", "rocketmq master-slave -LLLL", "does not wait for any slave"},
		{"brokerRole=SLAVE\nflushDiskType=SYNC_FLUSH" + fileSeparator + syncMaster, "rocketmq master-slave -??LL", "SEND_OK"},
		{"enableDLegerCommitLog=true\ndLegerPeers=n0-a:1;n1-b:1;n2-c:1\nflushDiskType=SYNC_FLUSH\n", "rocketmq dledger --?-L", "DLedger ignores"},
		{"enableControllerMode=true\n", "rocketmq controller LLLLL", "controller's file"},
	} {
		r, err := risksOf(t, c.text)
		require.NoError(t, err, c.text)
		got := r.Target + " " + r.Mode + " " + lossLetters(r.Risks)
		for _, risk := range r.Risks {
			require.Contains(t, risk.Command, "--target "+r.Target)
		}
		require.Equal(t, c.want, got, c.text)
		remarks := r.Notes
		for _, s := range r.Configurations[0].Settings {
			if s.Source == target.Assumed {
				remarks = append(remarks, s.Name+"="+s.Value, s.Hint)
			}
		}
		require.Contains(t, strings.Join(remarks, "\n"), c.note, c.text)
	}
	r, err := risksOf(t, "brokerName=a\ntransientStorePoolEnable=true")
	require.NoError(t, err)
	require.Equal(t, "LLLLL", lossLetters(r.Risks))
	require.Contains(t, r.Risks[0].Why, "in the broker's own memory")
	for text, want := range map[string]string{
		"":                                "has no setting",
		"#min.insync.replicas=2":          "has no setting",
		"\nmin.insync.replicas=2 # !":     `line 2: invalid min.insync.replicas (want a number from 1; a comment needs a line of its own)`,
		"brokerRole=MASTER":               "want ASYNC_MASTER, SYNC_MASTER or SLAVE",
		"flushDiskType=sync_flush":        "want ASYNC_FLUSH or SYNC_FLUSH; the broker ignores it otherwise",
		"brokerName=a\ninSyncReplicas=2 ": `invalid inSyncReplicas (want no space at its end`,
		"brokerRole=SLAVE":                "give its master's",
		strings.Repeat("#\n", 1<<23+1):    "more than 16 MiB",
	} {
		_, err := risksOf(t, text)
		require.ErrorContains(t, err, want)
	}
}

// Every target and mode has a prediction, and the suggested commands refer to existing fault plans.
func TestRisksOfEveryTarget(t *testing.T) {
	c := systems.Catalog()
	for i := range c.Environments {
		c.Environments[i].Available = func(context.Context) error {
			t.Error("an environment was probed")
			return nil
		}
	}
	for _, target := range c.Targets {
		for _, mode := range target.Modes {
			s := c.Default()
			s.Target, s.Mode = target.Name, mode.Name
			r, err := assess.Of(c, s)
			require.NoError(t, err, "%s, %s", target.Name, mode.Name)
			require.Len(t, r.Risks, 5)
			for _, risk := range r.Risks {
				require.NotContains(t, risk.Command, "--env")
				_, plan, hasPlan := strings.Cut(risk.Command, "--plan ")
				if hasPlan {
					_, err := c.ReadPlan(strings.Fields(plan)[0])
					require.NoError(t, err)
				}
			}
		}
	}
}

// The fault plan for the contract.LeaderAlone scenario has three nodes, so its command must not
// require more replicas.
func TestSuggestedCommandCapsMinISRToPlanSize(t *testing.T) {
	r, err := risksOf(t, "default.replication.factor=5\nmin.insync.replicas=4\n")
	require.NoError(t, err)
	require.Contains(t, r.Risks[2].Command, "min.insync.replicas=3")
	require.Contains(t, r.Risks[1].Command, "min.insync.replicas=4")
}

func TestContractIgnoresFaultNames(t *testing.T) {
	// Each fault gets the name of the next one.
	renamed, builtin := systems.Catalog(), nemesis.Builtin()
	renamed.Faults = nemesis.Builtin()
	names := make(map[string]string)
	for i := range builtin {
		renamed.Faults[i].Name = builtin[(i+1)%len(builtin)].Name
		names[builtin[i].Name] = renamed.Faults[i].Name
	}
	for _, system := range renamed.Targets {
		spec := renamed.Default()
		spec.Target, spec.Mode = system.Name, system.Modes[0].Name
		want, err := assess.Of(systems.Catalog(), spec)
		require.NoError(t, err)
		for i, r := range want.Risks {
			want.Risks[i].Command = strings.Replace(r.Command, "--nemesis power", "--nemesis "+names["power"], 1)
			for j, fault := range r.Spec.Nemesis {
				r.Spec.Nemesis[j] = strings.Replace(fault, "power", names["power"], 1)
			}
		}
		got, err := assess.Of(renamed, spec)
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
}
