package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/spf13/cobra"

	"github.com/assay-project/assay/broker/node"
)

// promoteTimeout bounds a promote: it may start over several times, and each node is given some
// seconds.
const promoteTimeout = time.Minute

func (a *app) adminCommand() *cobra.Command {
	cmd := group("admin", "Operate a running cluster", "promote", a.promoteCommand(), a.statusCommand())
	for _, op := range memberOperations() {
		cmd.AddCommand(a.memberCommand(op))
	}
	return cmd
}

// promoteFlags are the flags of `assay admin promote`.
type promoteFlags struct {
	config string
	group  int32
	node   int32
	force  bool
}

func (a *app) promoteCommand() *cobra.Command {
	var f promoteFlags
	cmd := &cobra.Command{
		Use:   "promote",
		Short: "Make a node the leader of its group (master-slave with failover=none)",
		Long: `Start a new epoch of a group, and make a node its leader: the node of --node, or else the reachable
node with the longest log.

A promote is safe if enough nodes answer to know that the new leader has every acknowledged message.
Otherwise it needs --force, and may lose acknowledged messages for good.`,
		Example: `  assay admin promote --config n1.yaml --group 0
  assay admin promote --config n1.yaml --group 0 --node 2 --force`,
		Args: exactArgs(0, "flags only"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if f.config == "" {
				return errors.New("promote needs --config FILE, the configuration file of any node of the cluster")
			}
			if f.group < 0 || f.node < 0 || (f.node == 0 && cmd.Flags().Changed("node")) {
				return fmt.Errorf("--group %d --node %d (want a group from 0 and a node from 1)", f.group, f.node)
			}
			return a.promote(cmd.Context(), &f)
		},
	}
	cmd.Flags().StringVar(&f.config, "config", "", "configuration file of any node of the cluster")
	cmd.Flags().Int32Var(&f.group, "group", 0, "number of the group, from 0")
	cmd.Flags().Int32Var(&f.node, "node", 0, "number of the new leader, from 1 (default: the node with the longest log)")
	cmd.Flags().BoolVar(&f.force, "force", false, "promote even if acknowledged messages may be lost")
	return cmd
}

func (a *app) promote(ctx context.Context, f *promoteFlags) error {
	cfg, err := readConfig(f.config)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, promoteTimeout)
	defer cancel()
	var dialer net.Dialer
	res, err := cfg.Promote(ctx, node.PromoteRequest{Group: f.group, Node: f.node, Force: f.force}, dialer.DialContext)
	for _, n := range res.Answers {
		switch {
		case n.Error != "":
			fmt.Fprintf(a.stdout, "node %d: %s\n", n.Node, n.Error)
		case n.Counted:
			fmt.Fprintf(a.stdout, "node %d: log end %d, epoch of the last frame %d\n", n.Node, n.Position, n.Epoch)
		default:
			fmt.Fprintf(a.stdout, "node %d: log end %d, epoch of the last frame %d, does not count\n  (joining, unproven or failed)\n", n.Node, n.Position, n.Epoch)
		}
	}
	if errors.Is(err, node.ErrUnsafe) {
		return fmt.Errorf("%w; bring the missing nodes back and let the new leader catch up, or give --force and lose what only other nodes have", err)
	}
	if err != nil {
		return err
	}
	word := "safe"
	if !res.Safe {
		word = "forced, not safe: acknowledged messages may be lost"
	}
	fmt.Fprintf(a.stdout, "node %d leads group %d in epoch %d (%s)\n", res.Leader, f.group, res.Epoch, word)
	for _, n := range res.Alone {
		fmt.Fprintf(a.stdout, "node %d may have been degraded (on-timeout=degrade): what it acknowledged\n  alone is not known to be in this log\n", n)
	}
	return nil
}
