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

// leaderWaitTimeout is how long an operation waits for a replication group to elect a leader.
const leaderWaitTimeout = 10 * time.Second

// memberFlags are the flags of the admin commands for clusters with automatic leader election.
type memberFlags struct {
	config string
	node   int32
	force  bool
}

// memberOperation is an admin command that changes a node's membership or leadership. Its functions
// return a description of the outcome, which is printed after "node N".
type memberOperation struct {
	use, short, long, example string
	runDLedger                func(ctx context.Context, o *node.Operator, f *memberFlags) (string, error)
	// runWithControllers is used instead of runDLedger in isr mode and with failover=controller.
	runWithControllers func(ctx context.Context, o *node.PartitionOperator, f *memberFlags) (string, error)
}

// memberOperations returns the transfer, add-node, remove-node and recover commands.
func memberOperations() []memberOperation {
	return []memberOperation{
		{
			"transfer", "Transfer leadership to a node (dledger, isr, failover=controller)",
			"Transfer leadership to a node. In dledger mode, the old leader first waits until the node has caught up. " +
				"In the other modes, the node becomes leader of every partition whose ISR includes it. " +
				"Only writes that did not wait for the full ISR can be lost: those with acks=1, " +
				"and those with failover=controller and all-ack=false.",
			"  assay admin transfer --config n1.yaml --node 2",
			func(ctx context.Context, o *node.Operator, f *memberFlags) (string, error) {
				return "leads its group", o.Transfer(ctx, f.node)
			},
			func(ctx context.Context, o *node.PartitionOperator, f *memberFlags) (string, error) {
				return "leads every partition whose ISR includes it", o.Transfer(ctx, []string{node.AllTopics}, f.node)
			},
		},
		{
			"add-node", "Add a running node to the cluster (dledger, isr, failover=controller)",
			`Add a running node to its replication group (dledger) or to the cluster (isr, failover=controller).
The node replicates the log and then becomes a voter. The command waits for both steps. If it is
interrupted, the node keeps replicating but does not become a voter.

--config must list the new node, so use that node's file. The other nodes' files need not list it
yet: update them before those nodes next restart.

In dledger mode, a node whose disk was replaced must be removed first. In the other modes, the new
node also takes over the replicas of removed nodes.`,
			"  assay admin remove-node --config n1.yaml --node 3\n  assay admin add-node --config n1.yaml --node 3",
			func(ctx context.Context, o *node.Operator, f *memberFlags) (string, error) {
				return "is a member of its group", o.Add(ctx, f.node)
			},
			func(ctx context.Context, o *node.PartitionOperator, f *memberFlags) (string, error) {
				return "is a member of the cluster", o.Add(ctx, f.node)
			},
		},
		{
			"remove-node", "Remove a node permanently (dledger, isr, failover=controller)",
			removeNodeLong,
			"  assay admin remove-node --config n1.yaml --node 3\n  assay admin add-node --config n4.yaml --node 4",
			func(ctx context.Context, o *node.Operator, f *memberFlags) (string, error) {
				return "is no longer a member of its group", o.Remove(ctx, f.node)
			},
			func(ctx context.Context, o *node.PartitionOperator, f *memberFlags) (string, error) {
				return "is no longer a member of the cluster", o.Remove(ctx, f.node, f.force)
			},
		},
		{
			"recover", "Force a single-node quorum after losing a majority (dledger, isr)",
			`Force a single-node quorum (unsafe recovery). Without a majority, a replication group cannot elect a
leader (dledger), and a cluster cannot elect an active controller (isr). If the missing disks are
permanently lost, recover from the node with the longest log. Acknowledged messages that only the
other nodes had are lost, so the command requires --force.

Then start the other nodes with empty disks. In dledger mode, add them with assay admin add-node. In
isr mode, they join automatically.`,
			"  assay admin status --config n1.yaml\n  assay admin recover --config n1.yaml --node 3 --force",
			func(ctx context.Context, o *node.Operator, f *memberFlags) (string, error) {
				return recoveredMessage, o.Recover(ctx, f.node)
			},
			func(ctx context.Context, o *node.PartitionOperator, f *memberFlags) (string, error) {
				return recoveredMessage, o.GoOn(ctx, f.node)
			},
		},
	}
}

const removeNodeLong = `Remove a node from its replication group (dledger) or from the cluster (isr, failover=controller).
The node may be down. It no longer votes or counts toward the quorum. Add or remove one node at a time.

In modes with controllers, each of its replicas is reassigned to a broker that does not yet host the
partition, as soon as there is one. The command fails if the node is a partition's only in-sync
replica. --force removes it anyway, which may lose messages.

A removed node that restarts stays out of the cluster until it is added again.`

const recoveredMessage = "is now a single-node quorum: messages that only other nodes had are lost"

// memberTimeout bounds an operation on a cluster with controllers. During an unsafe recovery, the
// controller must first detect that the other nodes are down.
const memberTimeout = time.Minute

func (a *app) memberCommand(op memberOperation) *cobra.Command {
	var f memberFlags
	cmd := &cobra.Command{
		Use: op.use, Short: op.short, Long: op.long, Example: op.example, Args: exactArgs(0, "flags only"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if f.node < 1 {
				return fmt.Errorf("%s needs --node N, a node ID of at least 1", op.use)
			}
			o, partitionAdmin, err := newAdminClients(op.use, f.config)
			outcome := ""
			switch {
			case err != nil:
				return err
			case op.use == "recover" && !f.force:
				return fmt.Errorf("recovering from node %d loses the messages that only other nodes have: "+
					"use --force if those nodes are permanently lost", f.node)
			case partitionAdmin == nil:
				o.Patience = leaderWaitTimeout
				outcome, err = op.runDLedger(cmd.Context(), o, &f)
			default:
				ctx, cancel := context.WithTimeout(cmd.Context(), memberTimeout)
				defer cancel()
				if op.use == "transfer" { // no timeout: the duration grows with the number of partitions
					ctx = cmd.Context()
				}
				outcome, err = op.runWithControllers(ctx, partitionAdmin, &f)
			}
			if err != nil {
				return err
			}
			fmt.Fprintf(a.stdout, "node %d %s\n", f.node, outcome)
			return nil
		},
	}
	cmd.Flags().StringVar(&f.config, "config", "", "configuration file of any node of the cluster")
	cmd.Flags().Int32Var(&f.node, "node", 0, "node ID, starting at 1")
	switch op.use {
	case "recover":
		cmd.Flags().BoolVar(&f.force, "force", false, "accept the loss of messages that only the other nodes had")
	case "remove-node":
		cmd.Flags().BoolVar(&f.force, "force", false,
			"accept the loss of messages that only this node has (isr, failover=controller)")
	}
	return cmd
}

// newAdminClients returns the admin client for the cluster in a configuration file. On success,
// exactly one client is non-nil: the PartitionOperator if controllers elect the partition leaders
// (isr, failover=controller), and otherwise the Operator, which administers dledger's Raft groups.
func newAdminClients(command, config string) (*node.Operator, *node.PartitionOperator, error) {
	if config == "" {
		return nil, nil, fmt.Errorf("%s needs --config FILE, the configuration file of any node of the cluster", command)
	}
	cfg, err := readConfig(config)
	if err != nil {
		return nil, nil, err
	}
	var dialer net.Dialer
	if partitionAdmin := cfg.PartitionOperator(dialer.DialContext); partitionAdmin != nil {
		return nil, partitionAdmin, nil
	}
	o, err := cfg.Operator(dialer.DialContext)
	return o, nil, err
}

func (a *app) statusCommand() *cobra.Command {
	var f memberFlags
	asJSON := false
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show nodes, leaders and replicas",
		Long: "Show each node's role, its log end position in bytes, and the members of its replication group. " +
			"In isr mode and with failover=controller, show each partition's leader and ISR, and the voting controllers.",
		Example: "  assay admin status --config n1.yaml",
		Args:    exactArgs(0, "flags only"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if cfg, err := readConfig(f.config); f.config != "" && err == nil && cfg.Promoted() {
				return a.printMasterSlaveStatus(cmd.Context(), cfg, asJSON)
			}
			o, partitionAdmin, err := newAdminClients("status", f.config)
			switch {
			case err != nil:
				return err
			case partitionAdmin != nil:
				return a.printPartitionStatus(cmd.Context(), partitionAdmin, asJSON)
			}
			return a.printDLedgerStatus(cmd.Context(), o, asJSON)
		},
	}
	cmd.Flags().StringVar(&f.config, "config", "", "configuration file of any node of the cluster")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print one JSON object on standard output")
	return cmd
}

var errNoNodeResponds = errors.New("no node responds: start the nodes, or correct the addresses in the configuration file")

// printDLedgerStatus prints the node statuses of a dledger cluster.
func (a *app) printDLedgerStatus(ctx context.Context, o *node.Operator, asJSON bool) error {
	statuses := make(map[int32]node.Status)
	queried := make(map[int32]bool)
	for _, m := range o.Members {
		if !queried[m.Group] {
			queried[m.Group] = true
			for _, s := range o.Statuses(ctx, m.Group) {
				statuses[s.Node] = s
			}
		}
	}
	return groupTable[node.Status]{o.Members, statuses, "term", func(s *node.Status) []any {
		return []any{s.Role(), s.Term, s.End, s.Committed, dledgerNodeNote(s)}
	}}.print(a, asJSON)
}

// dledgerNodeNote returns the last column of a node's row: its problem, the leader that it follows
// or, for a leader, the members of its replication group.
func dledgerNodeNote(s *node.Status) string {
	switch problem := cmp.Or(s.Failed, s.Full, s.Refused); {
	case problem != "":
		return problem
	case !s.Leads && s.Leader == 0:
		return "no known leader"
	case !s.Leads:
		return fmt.Sprintf("follows node %d", s.Leader)
	}
	var members []string
	for _, m := range s.Members {
		text := fmt.Sprint(m.Node)
		if m.Learns {
			text += " (learner)"
		}
		members = append(members, text)
	}
	return "members: " + strings.Join(members, ", ")
}
