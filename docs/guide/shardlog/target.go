package shardlog

import (
	"context"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
)

const portName = "log"

// Target returns the log server as a target.
func Target() *target.Target {
	return &target.Target{
		Name:  "shardlog",
		Doc:   "the log server of docs/go-target.md",
		Modes: []target.Mode{{Name: "sharded", Doc: "one replica: partition p is on node p mod n"}},
		Options: []harness.Option{{
			Name: "sync", Default: "true", Values: []string{"true", "false"}, Doc: "an append waits for the disk",
			Swarm: []string{"true", "true", "false"}, // the values that --nemesis swarm chooses from
		}},
		Functions: []string{histories.Send, histories.Poll, histories.Final, "write", "read"},
		Only:      map[string]string{"batch": "1"}, // its client sends one value at a time
		New:       newSystem,
		Promise:   promise,
	}
}

func newSystem(c target.Config, at target.Place) (*target.System, error) {
	nodes := target.NodeNames(c.Nodes)
	s := &target.System{
		Nodes: nodes,
		Ports: []target.Port{{Name: portName, Number: 7000}},
		Open: func(_ context.Context, _ int, dial target.DialFunc) (harness.Client, error) {
			return &client{nodes: nodes, addr: at.Addr, dial: dial}, nil
		},
		Sim: &target.SimNode{Start: func(_ context.Context, w target.World) (target.Node, error) {
			return start(w, c.Options["sync"] != "false")
		}},
	}
	setLaunchCommands(s, at, c.Options["sync"])
	return s, nil
}

// promise returns the target's guarantee: messages may be lost only on a node whose disk lost data.
func promise(c target.Config) (contract.Promise, error) {
	disk := contract.Flushed
	if c.Options["sync"] == "false" {
		disk = contract.Cached // a power loss can also destroy messages
	}
	return contract.Promise{
		LinearReads: func(contract.Facts) bool { return true },
		Permitted:   contract.OneCopy(disk),
	}, nil
}
