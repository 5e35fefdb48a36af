package docker

import (
	"maps"

	"github.com/assay-project/assay/internal/process/owner"
)

// The labels of the Docker resources that this package creates.
const (
	// Label marks a container, network, volume or image as assay's.
	Label = "assay"
	// LabelRun holds the run ID.
	LabelRun = "assay.run"
	// LabelNode holds the node ID, on containers and volumes.
	LabelNode = "assay.node"
	// LabelOwner identifies the process that must remove the resource, in the format of
	// owner.Owner.
	LabelOwner = "assay.owner"
)

// labels returns the labels for a resource of a run, merged with extra.
func labels(runID string, extra map[string]string) map[string]string {
	all := map[string]string{Label: "1", LabelRun: runID, LabelOwner: owner.Self().String()}
	maps.Copy(all, extra)
	return all
}
