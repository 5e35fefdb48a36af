package masterslave

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/assay-project/assay/broker/internal/durable"
	"github.com/assay-project/assay/broker/replication/masterslave/protocol"
	"github.com/assay-project/assay/internal/simulation/vfs"
)

// metaFile stores the node's epoch and role as JSON.
var metaFile = durable.File{Name: "meta", Magic: "ASSAYMS1", Most: 4080}

// ErrMeta is returned for a meta file that is corrupt, older than the log, or another node's. The
// message tells the operator how to recover. A node that has lost its epoch must rejoin its group.
var ErrMeta = errors.New("meta file")

// validateMeta checks that the meta file was written by this node, with the same group layout.
func (b *Broker) validateMeta(m protocol.Meta) error {
	switch {
	case m.Cluster != b.cfg.Cluster || m.Group != b.self.Group || m.Node != b.cfg.Node:
		return fmt.Errorf("%w: this disk belongs to node %d, group %d of cluster %q, and not to node %d, group %d of cluster %q",
			ErrMeta, m.Node, m.Group, m.Cluster, b.cfg.Node, b.self.Group, b.cfg.Cluster)
	case m.Groups != b.opts.Groups:
		return fmt.Errorf("%w: this disk was written with groups=%d, but the configuration has groups=%d: "+
			"the number of groups determines partition placement, so it cannot change", ErrMeta, m.Groups, b.opts.Groups)
	case !slices.Equal(m.Members, b.protoCfg.IDs):
		return fmt.Errorf("%w: this disk was written in a group of nodes %v, but the configuration lists nodes %v: "+
			"the list and its order determine the leader of each epoch, so they cannot change",
			ErrMeta, m.Members, b.protoCfg.IDs)
	}
	return nil
}

// metaRecoveryHint tells the operator how to recover from an unusable meta file.
const metaRecoveryHint = "restore the latest version, or remove the file: the node then keeps its log, " +
	"but does not count towards a quorum until enough peers have reported their epochs"

// loadMeta reads the meta file. found is false if it does not exist.
func loadMeta(fsys vfs.FS) (m protocol.Meta, found bool, err error) {
	found, err = metaFile.LoadJSON(fsys, &m)
	switch {
	case errors.Is(err, durable.ErrDamaged):
		return protocol.Meta{}, false, fmt.Errorf("%w: %w: %s", ErrMeta, err, metaRecoveryHint)
	case err == nil && m.Epoch < 0:
		return protocol.Meta{}, false, fmt.Errorf("%w: epoch %d: %s", ErrMeta, m.Epoch, metaRecoveryHint)
	}
	return m, found, err
}

// storeMeta replaces the meta file atomically and durably.
func storeMeta(fsys vfs.FS, m protocol.Meta) error {
	b, err := json.Marshal(m)
	if err != nil {
		return err
	}
	return metaFile.Store(fsys, b)
}
