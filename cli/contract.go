package cli

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/assay-project/assay/experiment"
)

func (a *app) contractCommand() *cobra.Command {
	spec := a.catalog.Default()
	var set []string
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "contract [FILE...]",
		Short: "Say what a configuration can lose, before any run",
		Long: `Say which acknowledged messages a configuration may lose in common accidents.
Each answer comes with the command that lets the accident happen.

A FILE is Kafka's server.properties, with a producer's file if you have one, or
the broker.conf of a RocketMQ master. Flags win over what the files say.`,
		Example: `  assay contract --mode isr --set min.insync.replicas=1
  assay contract server.properties
  assay contract broker.conf --target rocketmq@4.9.7`,
		RunE: func(cmd *cobra.Command, files []string) (err error) {
			if spec.Options, err = parseSet("set", set); err != nil {
				return err
			}
			spec.Pinned = slices.DeleteFunc([]string{"target", "nodes"}, func(flag string) bool { return !cmd.Flags().Changed(flag) })
			var notes []string
			if len(files) > 0 {
				if spec, notes, err = a.catalog.ReadSettings(spec, files); err != nil {
					return err
				}
			}
			risks, err := a.catalog.Risks(spec)
			if err != nil {
				return err
			}
			risks.Notes = append(risks.Notes, notes...)
			return a.answer(asJSON, risks, 0, func() error { return a.printf("%s", risksText(risks)) })
		},
	}
	fl := cmd.Flags()
	fl.SortFlags = false
	fl.StringVar(&spec.Target, "target", spec.Target, "system, as NAME or NAME@VERSION; see assay list targets")
	fl.StringVar(&spec.Mode, "mode", spec.Mode, "replication mode (default: the target's first); see assay list modes")
	fl.StringArrayVar(&set, "set", nil, "option of the mode, as `KEY=VALUE`; may be repeated; see assay list options")
	fl.IntVar(&spec.Nodes, "nodes", spec.Nodes, "number of brokers that have a partition")
	fl.BoolVar(&asJSON, "json", false, "print one JSON object on standard output")
	return cmd
}

func risksText(r *experiment.Risks) string {
	head := []string{strings.TrimSpace(r.Target + " " + r.Version), "mode " + r.Mode, fmt.Sprintf("nodes=%d", r.Nodes)}
	for _, key := range slices.Sorted(maps.Keys(r.Set)) {
		head = append(head, key+"="+r.Set[key])
	}
	var b strings.Builder
	b.WriteString(indented(0, strings.Join(head, ", ")))
	for _, note := range r.Notes {
		b.WriteString(labelled("note", note))
	}
	b.WriteString("\nWhich acknowledged messages can be lost?\n")
	for i := range r.Risks {
		risk := &r.Risks[i]
		loses := cmp.Or(risk.Loses, "nothing")
		if risk.Doubtful {
			loses = "perhaps " + loses
		}
		b.WriteString("\n" + indented(0, strings.ToUpper(risk.When[:1])+risk.When[1:]+": "+loses+"."))
		b.WriteString(labelled("why", risk.Reason) + "  " + risk.Command + "\n")
	}
	return b.String()
}
