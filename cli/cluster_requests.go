package cli

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/cluster/testcluster"
	"github.com/assay-project/assay/internal/output/text"
)

// clusterRequest is a subcommand of `assay cluster`. The placeholders in its usage line, such as
// NODE, determine how its arguments are parsed.
type clusterRequest struct{ use, example, short string }

func clusterRequests() []clusterRequest {
	return []clusterRequest{
		{"kill NODE...", "leader:orders/0", "Kill nodes, like kill -9"},
		{"power NODE...", "all", "Cut the power to nodes; unflushed data may be lost"},
		{"restart NODE...", "n1", "Restart the given nodes, or start them if they are down"},
		{"pause NODE...", "coordinator:billing", "Pause nodes, leaving their connections open"},
		{"split NODE...", "leader:orders/0", "Partition nodes from the other nodes, but not from clients"},
		{"slow DURATION NODE...", "200ms n2", "Delay the outgoing traffic of nodes"},
		{"heal", "", "Clear all faults and injected responses, and start stopped nodes"},
		{"fail API ERROR [TIMES]", "Produce NOT_LEADER_OR_FOLLOWER 3", "Reject the next requests with an error; " +
			"TIMES is a count or \"always\""},
		{"delay API DURATION [TIMES]", "OffsetCommit 5s always", "Process the next requests, but delay their responses"},
		{"drop API [TIMES]", "Produce 2", "Process the next requests, but disconnect without responding"},
		{"hold API [TIMES]", "EndTxn", "Deliver the next requests late: in a later transaction, or at the heal"},
		{"create TOPIC [PARTITIONS]", "orders 3", "Create a topic"},
		{"find NODE...", "leader:orders/0", "Resolve roles to node names"},
		{"status", "", "Print the nodes and the partitions"},
		{"expect ID...", "order-1", "Declare messages that your program must send, by value or key"},
		{"handled [ID...]", "order-1", "Report processed messages"},
		{"processed [TOPIC...]", "orders", "Check that all acknowledged messages were reported as handled"},
		{"stored [TOPIC...]", "orders", "Check that the brokers store all sent messages"},
		{"stored-once [TOPIC...]", "orders", "Check that each sent message is stored exactly once"},
		{"processed-once [TOPIC...]", "orders", "Check that each group handled each message exactly once"},
		{"processed-before-commit [TOPIC...]", "orders", "Check that no group committed past a message before handling it"},
		{"ordered [TOPIC...]", "orders", "Check that messages were stored in order and, with reports, handled in order"},
		{"stop", "", "Stop the brokers. Fails if an injected error, delay or drop was never triggered"},
	}
}

// parse builds the control request from the command's arguments.
func (c clusterRequest) parse(args []string) (r *testcluster.Request, err error) {
	words := strings.Fields(c.use)
	r = &testcluster.Request{Do: words[0]}
	for _, word := range words[1:] {
		if len(args) == 0 {
			if word[0] == '[' {
				break
			}
			return nil, fmt.Errorf("%s is missing (want cluster %s)", strings.TrimSuffix(word, "..."), c.use)
		}
		values := args[:1]
		if strings.Contains(word, "...") {
			values = args
		}
		args = args[len(values):]
		switch strings.Trim(word, "[].") {
		case "NODE":
			r.Nodes = values
		case "ID":
			r.IDs = values
		case "TOPIC":
			r.Topics = values
		case "DURATION":
			r.By = values[0]
		case "API":
			r.API = values[0]
		case "ERROR":
			r.Error = values[0]
		case "PARTITIONS":
			r.Partitions, err = parsePositiveInt("PARTITIONS", values[0])
		case "TIMES":
			r.Times = testcluster.Always
			if values[0] != "always" {
				r.Times, err = parsePositiveInt("TIMES", values[0])
			}
		}
	}
	if len(args) > 0 {
		return nil, fmt.Errorf("too many arguments: %q (want cluster %s)", args, c.use)
	}
	return r, err
}

func parsePositiveInt(name, word string) (int, error) {
	n, err := strconv.Atoi(word)
	if err != nil || n < 1 {
		return 0, fmt.Errorf("%s is %q (want a positive integer)", name, word)
	}
	return n, nil
}

func (a *app) clusterRequestCommand(f *clusterFlags, c clusterRequest) *cobra.Command {
	example, _ := c.parse(strings.Fields(c.example)) // TestClusterExamplesParse checks every example
	line, _ := json.Marshal(example)                 // cannot fail: the request has only strings and numbers
	var on, group string
	var topics []string
	var commitsOnly bool
	command := &cobra.Command{
		Use: c.use, Short: c.short, Long: c.short + ".\n\nSocket request: " + string(line),
		Example: strings.TrimRight("  assay cluster "+example.Do+" "+c.example, " "),
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := c.parse(args)
			if err != nil {
				return err
			}
			r.On, r.Group, r.Topics, r.CommitsOnly = on, group, append(r.Topics, topics...), commitsOnly
			path, err := f.socketPath()
			if err != nil {
				return err
			}
			reply, err := testcluster.Ask(cmd.Context(), path, r)
			switch {
			case errors.Is(err, os.ErrNotExist), errors.Is(err, syscall.ECONNREFUSED):
				return fmt.Errorf("no cluster is running at %s: start one with %s, or specify its --socket",
					path, cmd.Parent().CommandPath())
			case err != nil:
				return fmt.Errorf("the cluster at %s does not respond: %w", path, err)
			case !reply.OK && reply.Check == nil:
				return errors.New(reply.Error)
			case !reply.OK:
				exit := judge.ExitInvalid
				if reply.Check.Undecided {
					exit = judge.ExitUnknown
				}
				return a.printResult(f.json, reply, exit, func() error {
					return a.printf("%s", failedCheckText(reply.Error))
				})
			}
			return a.printResult(f.json, reply, 0, func() error { return a.printf("%s", replyText(&reply)) })
		},
	}
	if example.API != "" {
		command.Long += fmt.Sprintf("\n\n--on takes a topic or a partition for %s. It takes only a topic for %s.",
			text.And(strings.Fields(testcluster.PartitionAPIs)), text.And(strings.Fields(testcluster.TopicAPIs)))
		command.Flags().StringVar(&on, "on", "", "affect only this `TOPIC[/PARTITION]`; \"on\" in the socket request")
	}
	if example.Do == "processed" {
		command.Flags().BoolVar(&commitsOnly, "commits-only", false,
			"check only that each group read and committed the messages; \"commits_only\" in the socket request")
	}
	switch example.Do {
	case "handled":
		command.Flags().StringSliceVar(&topics, "topic", nil, "`TOPIC` of the messages; \"topics\" in the socket request")
		fallthrough
	case "processed", "processed-once", "processed-before-commit", "ordered":
		command.Flags().StringVar(&group, "group", "", "only this consumer `GROUP`; \"group\" in the socket request")
	}
	return command
}

// failedCheckText moves a failed check's summary below its details. The response has the summary
// first, which suits Go test output.
func failedCheckText(text string) string {
	summary, details, _ := strings.Cut(text+"\n", "\n")
	return details + summary + "\n"
}

func replyText(r *testcluster.Reply) string {
	switch {
	case r.Check != nil:
		return r.Check.Text + "\n"
	case len(r.Nodes) > 0:
		return strings.Join(r.Nodes, " ") + "\n"
	case r.Status == nil:
		return ""
	}
	var b strings.Builder
	table := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	for _, n := range r.Status.Nodes {
		fmt.Fprintf(table, "%s\t%s\t%s\n", n.Name, cmp.Or(n.Address, "controller"), n.State)
	}
	if len(r.Status.Partitions) > 0 {
		fmt.Fprint(table, "\npartition\tleader\treplicas\tISR\n")
	}
	for _, p := range r.Status.Partitions {
		fmt.Fprintf(table, "%s/%d\t%s\t%s\t%s\n", p.Topic, p.Partition,
			cmp.Or(p.Leader, "none"), strings.Join(p.Replicas, ","), strings.Join(p.InSync, ","))
	}
	_ = table.Flush() // writing to memory cannot fail
	return b.String()
}
