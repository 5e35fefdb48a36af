package rocketmq

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/assay-project/assay/harness"
)

// This file queries the controllers.

// controlled is the operator of controller mode.
type controlled struct{ *system }

var _ harness.Controlled = controlled{}

// Controller implements harness.Controlled.
func (c controlled) Controller(ctx context.Context) (harness.NodeID, error) {
	if n := c.activeController(ctx); n != "" {
		return n, nil
	}
	return "", ctx.Err()
}

// activeController returns the first controller that claims to lead, or "".
func (c *cluster) activeController(ctx context.Context) harness.NodeID {
	for _, n := range c.controllers {
		if slices.Contains(harness.Silent(ctx), n) {
			continue
		}
		asked, cancel := context.WithTimeout(ctx, askTimeout)
		response, err := c.call(asked, c.controllerAddress(n), command{Code: reqControllers})
		cancel()
		if err == nil && response.Fields["isLeader"] == "true" {
			return n
		}
	}
	return ""
}

// askController sends a request to the active controller, and returns the body of the response.
func (c *cluster) askController(ctx context.Context, request command) ([]byte, error) {
	n := c.activeController(ctx)
	if n == "" {
		return nil, errors.New("no controller is active")
	}
	response, err := c.call(ctx, c.controllerAddress(n), request)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", n, err)
	}
	return response.Body, nil
}

// syncState is the controller's record of a group: BrokerReplicasInfo.java.
type syncState struct {
	MasterAddress  string
	MasterEpoch    int64
	InSyncReplicas []syncMember
}

type syncMember struct{ BrokerAddress string }

// syncStates returns the controller's records, by group name.
func (c *cluster) syncStates(ctx context.Context) (map[string]syncState, error) {
	names, _ := json.Marshal(c.names) // cannot fail
	body, err := c.askController(ctx, command{Code: reqSyncStateSet, Body: names})
	if err != nil {
		return nil, err
	}
	var response struct{ ReplicasInfoTable map[string]syncState }
	if err := json.Unmarshal(body, &response); err != nil {
		return nil, err
	}
	return response.ReplicasInfoTable, nil
}

// allInSync returns an error unless every broker is in the SyncStateSet, and so can be elected.
func (c controlled) allInSync(ctx context.Context) error {
	sets, err := c.syncStates(ctx)
	if in := len(sets[groupName].InSyncReplicas); err == nil && in < c.config.Nodes {
		return fmt.Errorf("%d of %d brokers are in the SyncStateSet", in, c.config.Nodes)
	}
	return err
}

// reportedSettings returns a master's settings, plus the one that belongs to the controller. That
// is empty if no controller responds, even if the broker's file has it.
func (c *cluster) reportedSettings(ctx context.Context, master fields) fields {
	all := make(fields)
	maps.Copy(all, master)
	body, _ := c.askController(ctx, command{Code: reqControllerConfig})
	all[optUnclean] = properties(string(body))[optUnclean]
	return all
}
