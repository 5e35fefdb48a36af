package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/assay-project/assay/broker/node"
)

// leaderPatience is how long an operation waits for a group to elect a leader.
const leaderPatience = 10 * time.Second

// memberFlags are the flags of the commands for clusters whose leaders are elected.
type memberFlags struct {
	config string
	node   int32
	force  bool
}

// operation is one such command. It says in words what it did.
type operation struct {
	use, short, long, example string
	do                        func(ctx context.Context, o *node.Operator, f *memberFlags) (string, error)
	// parts does it where controllers choose leaders.
	parts func(ctx context.Context, o *node.PartitionOperator, f *memberFlags) (string, error)
}

// memberOperations are what an operator does to the nodes of such a cluster.
func memberOperations() []operation {
	return []operation{
		{
			"transfer", "Make a node the leader (dledger, isr, failover=controller)",
			"Make a node the leader. In mode dledger, the old leader first waits until the node has the whole log.\nIn the others, the node gets the partitions for which it is in sync. It then lacks only what needed no\nacknowledgement of all replicas in sync: with acks=1, and with failover=controller unless all-ack=true,\nthe last messages may be lost.",
			"  assay admin transfer --config n1.yaml --node 2",
			func(ctx context.Context, o *node.Operator, f *memberFlags) (string, error) {
				return "leads its group", o.Transfer(ctx, f.node)
			},
			func(ctx context.Context, o *node.PartitionOperator, f *memberFlags) (string, error) {
				return "leads every partition for which it is in sync", o.Transfer(ctx, []string{node.AllTopics}, f.node)
			},
		},
		{
			"add-node", "Add a running node to the cluster (dledger, isr, failover=controller)",
			`Add a running node to its group (dledger) or to the cluster (isr, failover=controller). The node
copies the log, and then gets a vote. The command waits for both: if it is interrupted, the node
copies the log but gets no vote.

--config must list the node, so give the file of the new node. The files of the other nodes need not
list it. Correct them before their next restart, which need not be soon.

In mode dledger, a node that had another disk before must be removed first. In the others, the new
node also gets the replicas that removed nodes had.`,
			"  assay admin remove-node --config n1.yaml --node 3\n  assay admin add-node --config n1.yaml --node 3",
			func(ctx context.Context, o *node.Operator, f *memberFlags) (string, error) {
				return "is a member of its group", o.Add(ctx, f.node)
			},
			func(ctx context.Context, o *node.PartitionOperator, f *memberFlags) (string, error) {
				return "is a member of the cluster", o.Add(ctx, f.node)
			},
		},
		{
			"remove-node", "Remove a node for good (dledger, isr, failover=controller)",
			removeNodeLong,
			"  assay admin remove-node --config n1.yaml --node 3\n  assay admin add-node --config n4.yaml --node 4",
			func(ctx context.Context, o *node.Operator, f *memberFlags) (string, error) {
				return "is no member of its group any more", o.Remove(ctx, f.node)
			},
			func(ctx context.Context, o *node.PartitionOperator, f *memberFlags) (string, error) {
				return "is no member of the cluster any more", o.Remove(ctx, f.node, f.force)
			},
		},
		{
			"recover", "Let one node go on alone after a majority is lost for good (dledger, isr)",
			`Let one node go on alone. Without a majority there is no election: a group has no leader (dledger),
or the cluster has no active controller (isr). If the missing disks are lost for good, let the node
with the longest log go on alone. Acknowledged messages that only the other nodes had are lost, so
the command needs --force.

Then start the other nodes with empty disks. In mode dledger, add them with assay admin add-node. In
mode isr, they join by themselves.`,
			"  assay admin status --config n1.yaml\n  assay admin recover --config n1.yaml --node 3 --force",
			func(ctx context.Context, o *node.Operator, f *memberFlags) (string, error) {
				return goesOn, o.Recover(ctx, f.node)
			},
			func(ctx context.Context, o *node.PartitionOperator, f *memberFlags) (string, error) {
				return goesOn, o.GoOn(ctx, f.node)
			},
		},
	}
}

const removeNodeLong = `Remove a node from its group (dledger) or from the cluster (isr, failover=controller). The node may be
down. It has no vote any more, so the others need no answer of it. Add or remove one node at a time.

In the modes with controllers, its replicas go to brokers that have none of the partition, now or when
such a node is added. If the node has the only replica in sync of a partition, the command is refused.
--force removes it even so, and the messages may be lost.

A removed node that comes back takes no part until it is added again.`

const goesOn = "goes on alone: what only the others had is lost"

// memberTimeout bounds an operation on a cluster with controllers. For a recover, the controller
// has to miss the others first.
const memberTimeout = time.Minute

func (a *app) memberCommand(op operation) *cobra.Command {
	var f memberFlags
	cmd := &cobra.Command{
		Use: op.use, Short: op.short, Long: op.long, Example: op.example, Args: exactArgs(0, "flags only"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if f.node < 1 {
				return fmt.Errorf("%s needs --node N, the number of a node from 1", op.use)
			}
			o, parts, err := operators(op.use, f.config)
			said := ""
			switch {
			case err != nil:
				return err
			case op.use == "recover" && !f.force:
				return fmt.Errorf("node %d would go on alone, and what only the other nodes had would be lost: give --force if they can never come back", f.node)
			case parts == nil:
				o.Patience = leaderPatience
				said, err = op.do(cmd.Context(), o, &f)
			default:
				ctx, cancel := context.WithTimeout(cmd.Context(), memberTimeout)
				defer cancel()
				if op.use == "transfer" { // its time grows with the number of partitions
					ctx = cmd.Context()
				}
				said, err = op.parts(ctx, parts, &f)
			}
			if err != nil {
				return err
			}
			fmt.Fprintf(a.stdout, "node %d %s\n", f.node, said)
			return nil
		},
	}
	cmd.Flags().StringVar(&f.config, "config", "", "configuration file of any node of the cluster")
	cmd.Flags().Int32Var(&f.node, "node", 0, "number of the node, from 1")
	switch op.use {
	case "recover":
		cmd.Flags().BoolVar(&f.force, "force", false, "accept that messages are lost which only the other nodes had")
	case "remove-node":
		cmd.Flags().BoolVar(&f.force, "force", false, "accept that messages are lost which only this node has (isr, failover=controller)")
	}
	return cmd
}

// operators returns the operator of the cluster that a configuration file is of: the second one in
// mode isr.
func operators(command, config string) (*node.Operator, *node.PartitionOperator, error) {
	if config == "" {
		return nil, nil, fmt.Errorf("%s needs --config FILE, the configuration file of any node of the cluster", command)
	}
	cfg, err := readConfig(config)
	if err != nil {
		return nil, nil, err
	}
	var dialer net.Dialer
	if parts := cfg.PartitionOperator(dialer.DialContext); parts != nil {
		return nil, parts, nil
	}
	o, err := cfg.Operator(dialer.DialContext)
	return o, nil, err
}

func (a *app) statusCommand() *cobra.Command {
	var f memberFlags
	asJSON := false
	cmd := &cobra.Command{
		Use:     "status",
		Short:   "Show nodes, leaders and replicas",
		Long:    "Show the role of every node, the end of its log in bytes, and the members of its group.\nIn mode isr and with failover=controller, show who leads each partition, which replicas are in sync, and which\ncontrollers have a vote.",
		Example: "  assay admin status --config n1.yaml",
		Args:    exactArgs(0, "flags only"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if cfg, err := readConfig(f.config); f.config != "" && err == nil && cfg.Promoted() {
				return a.groupStatus(cmd.Context(), cfg, asJSON)
			}
			o, parts, err := operators("status", f.config)
			switch {
			case err != nil:
				return err
			case parts != nil:
				return a.partitionStatus(cmd.Context(), parts, asJSON)
			}
			return a.status(cmd.Context(), o, asJSON)
		},
	}
	cmd.Flags().StringVar(&f.config, "config", "", "configuration file of any node of the cluster")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print one JSON object on standard output")
	return cmd
}

// errNobody is returned if no node of a cluster answers.
var errNobody = errors.New("no node answers: start them, or correct the addresses in the configuration file")

// status prints the nodes of a cluster whose groups elect their leaders.
func (a *app) status(ctx context.Context, o *node.Operator, asJSON bool) error {
	answers := make(map[int32]node.Status)
	asked := make(map[int32]bool)
	for _, m := range o.Members {
		if !asked[m.Group] {
			asked[m.Group] = true
			for _, s := range o.Statuses(ctx, m.Group) {
				answers[s.Node] = s
			}
		}
	}
	return groupTable[node.Status]{o.Members, answers, "term", func(s *node.Status) []any {
		return []any{s.Role(), s.Term, s.End, s.Committed, remark(s)}
	}}.print(a, asJSON)
}

// remark says what else there is to know about a node.
func remark(s *node.Status) string {
	switch trouble := cmp.Or(s.Failed, s.Full, s.Refused); {
	case trouble != "":
		return trouble
	case !s.Leads && s.Leader == 0:
		return "it knows no leader"
	case !s.Leads:
		return fmt.Sprintf("follows node %d", s.Leader)
	}
	var members []string
	for _, m := range s.Members {
		text := fmt.Sprint(m.Node)
		if m.Learns {
			text += " (copies the log)"
		}
		members = append(members, text)
	}
	return "members: " + strings.Join(members, ", ")
}
