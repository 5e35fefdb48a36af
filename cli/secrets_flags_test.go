package cli

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/assay-project/assay/experiment"
)

// Every flag that takes text is in one of these lists, so that a new one has to be classified.
const (
	// secretFlags can carry a secret, or name a file that does. TestSecretsReachNoFileAndNoOutput must use each.
	secretFlags = `allow-host assume bootstrap break client-config compose compose-allow-host header heal key malformed message message-file
		operator out-command set set-a set-b set-c set-d target user`
	// plainFlags take names, paths, or words from a list.
	plainFlags = `accept acked advertise allow anomaly as bad class columns commit config dates dir encoding env events fail-on file
		finding flush followers format good group guarantee html id in initial junit keep listen merge metrics mode nemesis node note on out partition past placeholder
		plan program read read-columns read-encoding rounds rows runs sent sent-columns sent-encoding shard side skip socket store symptom
		text tls-dir to topic topic-prefix unacked upgrade-to waive workload zone`
)

// textFlags returns the commands of each flag that takes text.
func textFlags() map[string][]string {
	commands := make(map[string][]string)
	var visit func(cmd *cobra.Command)
	visit = func(cmd *cobra.Command) {
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			kind := strings.TrimSuffix(strings.TrimRight(f.Value.Type(), "3264"), "Slice")
			if !slices.Contains([]string{"bool", "int", "uint", "float", "duration"}, kind) {
				commands[f.Name] = append(commands[f.Name], strings.TrimPrefix(cmd.CommandPath(), "assay "))
			}
		})
		for _, sub := range cmd.Commands() {
			visit(sub)
		}
	}
	visit((&app{catalog: experiment.Standard()}).rootCommand())
	return commands
}

func TestEveryTextFlagIsClassified(t *testing.T) {
	flags, classified := textFlags(), strings.Fields(secretFlags+" "+plainFlags)
	for name, commands := range flags {
		if !slices.Contains(classified, name) {
			t.Errorf("add --%s of %q to secretFlags or plainFlags", name, commands)
		}
	}
	for _, name := range classified {
		if flags[name] == nil {
			t.Errorf("no command has --%s", name)
		}
	}
}
